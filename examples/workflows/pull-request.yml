# An example for a repository of yours that has the configuration of a store, here the MinIO of a docker-compose.yml. A pull
# request fails where messages through the changed store are lost or too late, or where p99 is more than 10 % worse than
# before. Both stores take turns on one machine, so that what else the machine does is in both sets.
name: Messages
on: pull_request

env:
  MINIO_S3_ENDPOINT: http://127.0.0.1:9000
  MINIO_S3_BUCKET: s3mq
  MINIO_S3_ACCESS_KEY: s3mqminio
  MINIO_S3_SECRET_ACCESS_KEY: s3mqminiosecret

jobs:
  messages:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with: { path: after }
      - uses: actions/checkout@v4
        with: { path: before, ref: "${{ github.base_ref }}" }
      - uses: dtolnay/rust-toolchain@1.95
      # Put the address of s3mq's repository here. With `--rev COMMIT`, every run gets the same version.
      - name: Install s3mq
        run: cargo install --git https://github.com/OWNER/s3mq --locked s3mq
      - name: Five runs on each store
        run: |
          for run in 1 2 3 4 5; do
            for side in before after; do
              docker compose --file "$side/docker-compose.yml" up --detach --wait
              s3mq bench --s3-backend minio --rate 10k --duration 60s --commit-interval 100ms \
                --output-dir "results/$side/$run" --assert sustained --assert lost=0 --assert 'p99<1s'
              docker compose --file "$side/docker-compose.yml" down --volumes
            done
          done
      - name: Compare them
        run: |
          s3mq report --markdown results/after/5 >> "$GITHUB_STEP_SUMMARY"
          { echo '```'; s3mq compare results/before results/after; echo '```'; } >> "$GITHUB_STEP_SUMMARY"
          s3mq compare results/before results/after --fail-on 'p99>10%'
