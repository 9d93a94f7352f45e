import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Measures as a bench does, with Kafka's Java client and its defaults: from a message's due time until a consumer has it.
 *
 * <p>Each line of the input is a run on a new topic: BOOTSTRAP PARTITIONS REPLICAS KEYS BYTES RATE SECONDS WARMUP_SECONDS.
 * Each line of the output has its p50 and p99 in microseconds. All runs share the JVM, so that the first can warm it up.
 */
public class JavaClient {
    static final long SECOND_NS = 1_000_000_000;
    static final long DRAIN_NS = 60 * SECOND_NS;

    public static void main(String[] arguments) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            var words = line.split(" ");
            int[] n = Arrays.stream(words).skip(1).mapToInt(Integer::parseInt).toArray();
            long[] us = new Run(Map.of("bootstrap.servers", words[0]), n[0], n[1], n[2], n[3], n[4], n[5], n[6]).measure();
            Arrays.sort(us);
            System.out.println(us[(us.length - 1) / 2] + " " + us[(int) Math.ceil(0.99 * us.length) - 1]);
        }
    }

    record Run(
            Map<String, Object> config, int partitions, int replicas, int keys, int bytes, int rate, int seconds, int warmup) {
        /** The latencies after the warm-up, in microseconds. */
        long[] measure() throws Exception {
            var topic = "java-" + UUID.randomUUID();
            try (var admin = Admin.create(config)) {
                admin.createTopics(List.of(new NewTopic(topic, partitions, (short) replicas))).all().get();
                long[] us = through(topic);
                admin.deleteTopics(List.of(topic)).all().get();
                return Arrays.copyOfRange(us, warmup * rate, us.length);
            }
        }

        long[] through(String topic) throws Exception {
            try (var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
                    var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
                // As in a bench, an empty record goes through each partition before the schedule begins.
                var all = IntStream.range(0, partitions).mapToObj(number -> new TopicPartition(topic, number)).toList();
                consumer.endOffsets(all); // Waits for the leaders.
                all.forEach(one -> producer.send(new ProducerRecord<>(topic, one.partition(), null, null)));
                producer.flush();
                consumer.assign(all);
                consumer.seekToEnd(all);
                all.forEach(consumer::position);

                long start = System.nanoTime();
                var sending = CompletableFuture.runAsync(() -> send(producer, topic, start));
                long[] us = new long[rate * seconds];
                for (int received = 0; received < us.length; ) {
                    if (System.nanoTime() - start > seconds * SECOND_NS + DRAIN_NS) {
                        throw new IllegalStateException("only " + received + " of " + us.length + " messages came");
                    }
                    for (var record : consumer.poll(Duration.ofMillis(100))) {
                        int index = ByteBuffer.wrap(record.value()).getInt();
                        us[index] = (System.nanoTime() - due(start, index)) / 1_000;
                        received++;
                    }
                }
                sending.get();
                return us;
            }
        }

        void send(KafkaProducer<byte[], byte[]> producer, String topic, long start) {
            var random = new Random(1);
            for (int index = 0; index < rate * seconds; index++) {
                while (System.nanoTime() < due(start, index)) {
                    LockSupport.parkNanos(due(start, index) - System.nanoTime());
                }
                var key = Integer.toString(random.nextInt(keys)).getBytes();
                producer.send(new ProducerRecord<>(topic, key, ByteBuffer.allocate(bytes).putInt(index).array()));
            }
        }

        long due(long start, int index) {
            return start + index * SECOND_NS / rate;
        }
    }
}
