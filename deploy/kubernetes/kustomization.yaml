# One bench over many nodes: `kubectl apply -k deploy/kubernetes`. deploy/README.md explains it.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization

resources: [service-account.yaml, leader.yaml, workers.yaml]

images:
  - name: s3mq
    newName: registry.example.com/s3mq # Built from the Dockerfile.
    newTag: 0.4.0

configMapGenerator:
  - name: s3mq-run
    literals:
      - S3MQ_RUN=s3://s3mq/runs/first # Each run needs a new one.
      - MINIO_S3_ENDPOINT=http://minio:9000 # For AWS: S3MQ_S3_BACKEND=s3 and AWS_REGION instead.
      # The files below /secrets are those of the secret s3mq-files.
      # - S3MQ_CA_CERT=/secrets/ca.pem # The store's private CA.
      # - S3MQ_KAFKA_BOOTSTRAP=kafka:9092 # With `transport` in bench.toml.
      # - S3MQ_KAFKA_PROPERTIES=/secrets/kafka.properties # Its login, and ssl.ca.location=/secrets/ca.pem.
  - name: s3mq-bench
    files: [bench.toml]

patches:
  - path: pod.yaml
    target: {kind: Job}

# The number of workers is given once, as `completions` in workers.yaml.
replacements:
  - source: {kind: Job, name: s3mq-worker, fieldPath: spec.completions}
    targets:
      - select: {kind: Job, name: s3mq-worker}
        fieldPaths: [spec.parallelism]
      - select: {kind: Job, name: s3mq-leader}
        fieldPaths: [spec.template.spec.containers.0.args.1]
        options: {delimiter: "=", index: 1}
