// The driver for Kafka's Java client. drivers.ts describes its arguments, input and output.
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Driver {
  public static void main(String[] args) {
    var settings = new Properties();
    settings.put("bootstrap.servers", args[1]);
    for (int i = 5; i < args.length; i++) settings.put(args[i].split("=")[0], args[i].split("=")[1]);
    try {
      if (args[0].equals("produce")) produce(settings, args[2], args[3], args[4]);
      else consume(settings, args[2], args[3], args[4]);
    } catch (Exception error) {
      System.out.println("fatal " + error + ", caused by " + error.getCause());
    }
  }

  static void produce(Properties settings, String topic, String requestTimeoutMs, String deliveryTimeoutMs)
      throws Exception {
    settings.put("linger.ms", "20");
    settings.put("batch.size", "262144");
    if (!requestTimeoutMs.equals("0")) settings.put("request.timeout.ms", requestTimeoutMs);
    if (!deliveryTimeoutMs.equals("0")) settings.put("delivery.timeout.ms", deliveryTimeoutMs);
    var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    var input = new BufferedReader(new InputStreamReader(System.in));
    System.out.println("ready");
    for (String line; (line = input.readLine()) != null; ) {
      var words = line.split(" ");
      var name = words[0];
      var value = name + ".".repeat(Integer.parseInt(words[1]) - name.length());
      producer.send(new ProducerRecord<>(topic, name, value), (metadata, error) -> {
        if (error == null) System.out.println("stored " + name + " " + metadata.offset());
        else System.out.println((error instanceof RetriableException ? "unknown " : "absent ") + name + " " + error);
      });
    }
  }

  static void consume(Properties settings, String topic, String group, String sessionTimeoutMs) {
    settings.put("group.id", group);
    settings.put("auto.offset.reset", "earliest");
    // Under KIP-848, the server sets the timeouts.
    if (Boolean.getBoolean("kip848")) settings.put("group.protocol", "consumer");
    else settings.putAll(Map.of("session.timeout.ms", sessionTimeoutMs, "heartbeat.interval.ms", "1000"));
    settings.put("auto.commit.interval.ms", "200");
    var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(List.of(topic));
    System.out.println("ready");
    while (true) {
      try {
        for (var record : consumer.poll(Duration.ofSeconds(1))) System.out.println("read " + record.offset());
      } catch (IllegalStateException error) {
        // Under KIP-848, the client's background thread can drop an expelled member's partition during a poll.
        if (!Boolean.getBoolean("kip848") || !error.getMessage().startsWith("No current assignment")) throw error;
        System.out.println("error " + error + " at " + List.of(error.getStackTrace()).subList(0, 4));
      }
    }
  }
}
