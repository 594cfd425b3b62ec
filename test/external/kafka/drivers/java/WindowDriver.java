// The driver for Kafka Streams. Its `consume` counts records in windows, and reports the start of each closed window.
import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.time.Duration;
import java.util.Map;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.state.WindowStore;

public class WindowDriver extends Driver {
  WindowDriver(JsonNode request) {
    super(request);
  }

  public static void main(String[] args) throws IOException {
    serve(WindowDriver::new);
  }

  Topology topology() {
    var builder = new StreamsBuilder();
    var windows = builder
        .stream(topic, Consumed.with(Serdes.String(), Serdes.String()))
        .groupByKey()
        .windowedBy(TimeWindows.ofSizeWithNoGrace(Duration.ofMillis(request.get("windowMs").asLong())));
    var store = Materialized.<String, Long, WindowStore<Bytes, byte[]>>as("counts")
        .withRetention(Duration.ofDays(1))
        .withCachingDisabled();
    var results = text("method").equals("suppress")
        ? windows.count(store).suppress(Suppressed.untilWindowCloses(Suppressed.BufferConfig.unbounded()))
        : windows.emitStrategy(EmitStrategy.onWindowClose()).count(store);
    results.toStream().foreach((key, count) -> send("event", Map.of("record", Map.of("value", key.window().start()))));
    return builder.build();
  }

  @Override
  void consume() throws InterruptedException {
    var config = config();
    // Streams does not leave its group when it closes. A static member's successor need not wait for the session.
    config.putAll(Map.of("application.id", group, "state.dir", text("stateDir"), "group.instance.id", "only"));
    try (var streams = new KafkaStreams(topology(), new StreamsConfig(config))) {
      streams.start();
      signal("stopOn").await();
    }
  }
}
