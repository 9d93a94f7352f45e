"""Other S3 clients work with the embedded store."""

from urllib.request import urlopen

import boto3

from s3mq.testing import Store


def test_a_url_that_boto3_presigns_with_its_defaults_opens(store: Store) -> None:
    options = store.storage_options
    client = boto3.client(
        "s3",
        endpoint_url=options["endpoint_url"],
        aws_access_key_id=options["access_key_id"],
        aws_secret_access_key=options["secret_access_key"],
        region_name=options["region"],
    )
    client.put_object(Bucket=store.bucket, Key="greeting", Body=b"hello")

    url = client.generate_presigned_url("get_object", Params={"Bucket": store.bucket, "Key": "greeting"})

    with urlopen(url) as answer:
        assert answer.read() == b"hello"
