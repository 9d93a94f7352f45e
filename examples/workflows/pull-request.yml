# An example for a repository of yours that has the configuration of a store, here the MinIO of a docker-compose.yml. A pull
# request fails where messages through the changed store are lost or too late, or where p99 is more than 10 % worse than
# before. Both stores take turns on one machine, so that what else the machine does is in both sets.
name: Messages
on:
  pull_request:
  # A cache that a pull request saves serves only that pull request. So a push to your default branch saves the binary
  # for all of them. GitHub deletes a cache after seven days without use, and the next push then builds it again.
  push:
    # Put the name of your default branch here.
    branches: [main]

env:
  # Put the full hash of a commit of s3mq here, so that every run measures with the same build.
  REVISION: COMMIT
  MINIO_S3_ENDPOINT: http://127.0.0.1:9000
  MINIO_S3_BUCKET: s3mq
  MINIO_S3_ACCESS_KEY: s3mqminio
  MINIO_S3_SECRET_ACCESS_KEY: s3mqminiosecret

jobs:
  messages:
    # The cache's key names this system too, because the binary depends on its C library.
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/cache/restore@v6
        id: cache
        with:
          path: ~/.cargo/bin/s3mq
          key: s3mq-ubuntu-24.04-${{ runner.arch }}-${{ env.REVISION }}
      - uses: dtolnay/rust-toolchain@1.100
        if: steps.cache.outputs.cache-hit != 'true'
      # Put the address of s3mq's repository here.
      - name: Install s3mq
        if: steps.cache.outputs.cache-hit != 'true'
        run: cargo install --git https://github.com/OWNER/s3mq --rev "$REVISION" --locked s3mq
      # The binary is saved before the benches, so that a failed bench doesn't cost another build.
      - uses: actions/cache/save@v6
        if: steps.cache.outputs.cache-hit != 'true'
        with:
          path: ~/.cargo/bin/s3mq
          key: ${{ steps.cache.outputs.cache-primary-key }}
      - uses: actions/checkout@v7
        if: github.event_name == 'pull_request'
        with: { path: after }
      - uses: actions/checkout@v7
        if: github.event_name == 'pull_request'
        with: { path: before, ref: "${{ github.base_ref }}" }
      - name: Five runs on each store
        id: benches
        if: github.event_name == 'pull_request'
        run: |
          for run in 1 2 3 4 5; do
            for side in before after; do
              echo "LAST_RESULTS=results/$side/$run" >> "$GITHUB_ENV"
              docker compose --file "$side/docker-compose.yml" up --detach --wait
              s3mq bench --s3-backend minio --rate 10k --duration 60s --commit-interval 100ms \
                --output-dir "results/$side/$run" --assert sustained --assert lost=0 --assert 'p99<1s'
              docker compose --file "$side/docker-compose.yml" down --volumes
            done
          done
      - name: Summarize the last bench, even if it failed
        if: ${{ !cancelled() && steps.benches.outcome != 'skipped' }}
        run: |
          echo "Results of $LAST_RESULTS:" >> "$GITHUB_STEP_SUMMARY"
          s3mq report --markdown "$LAST_RESULTS" >> "$GITHUB_STEP_SUMMARY"
      - name: Compare the stores
        if: github.event_name == 'pull_request'
        run: |
          { echo '```'; s3mq compare results/before results/after; echo '```'; } >> "$GITHUB_STEP_SUMMARY"
          s3mq compare results/before results/after --fail-on 'p99>10%'
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() && steps.benches.outcome != 'skipped' }}
        with: { name: "results-${{ github.run_attempt }}", path: results }
