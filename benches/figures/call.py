"""The other side of `run.within`: calls the function in the given file, and leaves its result there."""

import pickle
import sys
from pathlib import Path

call = Path(sys.argv[1])
function, arguments = pickle.loads(call.read_bytes())
call.write_bytes(pickle.dumps(function(*arguments)))
