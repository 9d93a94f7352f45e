#!/usr/bin/env bash
# Runs a command beside a new Apache Kafka broker on free loopback ports, then ends the broker and deletes its data.
#
# usage: scripts/with-kafka.sh [--brokers 3] COMMAND...
#
# Needs Java 25 and openssl, and Maven once, to put the jars of servers/kafka.pom.xml into the user's cache. The command gets:
#   KAFKA_BOOTSTRAP         without TLS or a password
#   KAFKA_SECURE_BOOTSTRAP  with TLS and SASL: `admin` (PLAIN, SCRAM-SHA-512) may do anything, `guest` (PLAIN) nothing;
#                           the password is the name and `-secret`
#   KAFKA_BEHIND_PROXY      a listener that advertises KAFKA_PROXY, where nothing listens
#   S3MQ_TEST_KAFKA         a directory with ca.pem, broker.log, broker.pid, and the scripts `start` and `java`
# With several brokers, the addresses are lists, and the further ones have their files in its directories 2 and 3.
set -euo pipefail
fail() { echo "with-kafka: $1" >&2; exit "${2:-1}"; }
needs() { command -v "$1" > /dev/null || fail "put \`$1\` on the PATH"; }

brokers=1
if [[ ${1:-} = --brokers && $# -gt 1 ]]; then
  brokers=$2
  shift 2
fi
[[ ${1:--} != -* && $brokers = [13] ]] || fail "usage: with-kafka.sh [--brokers 3] COMMAND..." 2
needs java
needs openssl

dir=$(mktemp -d)
finish() {
  # From the file, since a test may have restarted the broker.
  for file in "$dir"/{,2/,3/}broker.pid; do
    [ ! -f "$file" ] || kill -9 "$(cat "$file")" 2> /dev/null || true
  done
  rm -rf "$dir" 2> /dev/null || { sleep 1; rm -rf "$dir"; }
}
trap finish EXIT

pom=$(dirname "$0")/servers/kafka.pom.xml
jars=${XDG_CACHE_HOME:-$HOME/.cache}/s3mq/kafka-$(cksum < "$pom" | cut -d ' ' -f 1)
if [ ! -f "$jars/complete" ]; then
  needs mvn
  mvn --quiet --batch-mode --strict-checksums --file "$pom" -DoutputDirectory="$jars" \
    org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies >&2
  touch "$jars/complete"
fi

{ read -r KAFKA_BOOTSTRAP; read -r KAFKA_SECURE_BOOTSTRAP; read -r KAFKA_BEHIND_PROXY; read -r KAFKA_PROXY; read -r controllers
} < <(python3 -c '
import socket, sys
for row in [[socket.create_server(("127.0.0.1", 0)) for _ in range(int(sys.argv[1]))] for _ in range(5)]:
    print(",".join("%s:%d" % one.getsockname() for one in row))' "$brokers")
export KAFKA_BOOTSTRAP KAFKA_SECURE_BOOTSTRAP KAFKA_BEHIND_PROXY KAFKA_PROXY
export S3MQ_TEST_KAFKA=$dir

openssl req -x509 -newkey rsa:2048 -nodes -days 30 -subj /CN=127.0.0.1 -addext subjectAltName=IP:127.0.0.1 \
  -keyout "$dir/key.pem" -out "$dir/ca.pem" 2> "$dir/broker.log" || fail "openssl: $(tail -1 "$dir/broker.log")"
cat "$dir/ca.pem" >> "$dir/key.pem"

# The properties of the broker with this number and directory.
configuration() {
  local plain secure behind proxy controller
  read -r plain secure behind proxy controller < <(printf '%s\n' "$KAFKA_BOOTSTRAP" "$KAFKA_SECURE_BOOTSTRAP" \
    "$KAFKA_BEHIND_PROXY" "$KAFKA_PROXY" "$controllers" | cut -d , -f "$1" | paste -s -)
  cat << END
process.roles=broker,controller
node.id=$1
log.dirs=$2/data
controller.quorum.voters=$(tr , '\n' <<< "$controllers" | awk '{ print NR "@" $0 }' | paste -s -d , -)
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://$plain,SECURE://$secure,PROXIED://$behind,CONTROLLER://$controller
advertised.listeners=PLAINTEXT://$plain,SECURE://$secure,PROXIED://$proxy
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SECURE:SASL_SSL,PROXIED:PLAINTEXT,CONTROLLER:PLAINTEXT
ssl.keystore.type=PEM
ssl.keystore.location=$dir/key.pem
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512
listener.name.secure.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
  user_admin="admin-secret" user_guest="guest-secret";
listener.name.secure.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS;User:admin
min.insync.replicas=$((brokers / 2 + 1))
transaction.state.log.replication.factor=$brokers
transaction.state.log.min.isr=1
offsets.topic.replication.factor=$brokers
offsets.topic.num.partitions=1
group.initial.rebalance.delay.ms=0
group.min.session.timeout.ms=1000
log.initial.task.delay.ms=1000
log.segment.delete.delay.ms=1000
END
}

cat > "$dir/java" << END
#!/bin/sh
exec java -cp "$jars/*\${CLASSPATH:+:\$CLASSPATH}" -Dorg.slf4j.simpleLogger.defaultLogLevel=warn "\$@"
END
# With the heap and the collector of Kafka's own start script. In a process group of its own, so that the command can still
# clean up after Ctrl-C.
cat > "$dir/start" << 'END'
#!/usr/bin/env bash
cd "$(dirname "$0")" || exit
: > broker.log
set -m
./java -Xms1G -Xmx1G -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35 \
  -Dorg.slf4j.simpleLogger.log.kafka.server.KafkaRaftServer=info kafka.Kafka server.properties >> broker.log 2>&1 < /dev/null &
echo $! > broker.pid
set +m
until grep -q 'Kafka Server started' broker.log; do
  [ $SECONDS -lt 120 ] && kill -0 $! 2> /dev/null || { tail -20 broker.log >&2; exit 1; }
  sleep 0.1
done
END
chmod +x "$dir/java" "$dir/start"

starts=()
for number in $(seq "$brokers"); do
  home=$dir
  [ "$number" = 1 ] || { home=$dir/$number; mkdir "$home"; cp "$dir/java" "$dir/start" "$home"; }
  configuration "$number" "$home" > "$home/server.properties"
  "$dir/java" -XX:TieredStopAtLevel=1 kafka.tools.StorageTool format --config "$home/server.properties" \
    --cluster-id s3mqs3mqs3mqs3mqs3mqsA --add-scram 'SCRAM-SHA-512=[name=admin,password=admin-secret]' > /dev/null ||
    fail "cannot format the broker's storage (this needs Java 25)"
  # Side by side, since each waits for a majority of the controllers.
  "$home/start" &
  starts+=($!)
done
for start in "${starts[@]}"; do
  wait "$start" || fail "Kafka did not come up"
done

"$@"
