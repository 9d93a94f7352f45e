"""The measurements behind the manual's figures. `__main__.py` lists and runs them.

Each has a function that takes a `Run` and returns its figures as JSON, and one that turns stored figures into Markdown.
"""
