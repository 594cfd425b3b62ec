// A Kafka Streams application with default settings. It reads values "KEY NUMBER", and keeps each key's highest number
// in a table. Twice a second, it prints "table KEY=NUMBER ..." with the part of the table that this instance has.
//
//   Highest BOOTSTRAP STATE_DIRECTORY
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StoreQueryParameters;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.InvalidStateStoreException;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.KeyValueStore;
import org.apache.kafka.streams.state.QueryableStoreTypes;

public class Highest {
  public static void main(String[] args) throws Exception {
    var builder = new StreamsBuilder();
    builder
        .stream("readings", Consumed.with(Serdes.ByteArray(), Serdes.String()))
        .map((key, value) -> KeyValue.pair(value.split(" ")[0], Long.valueOf(value.split(" ")[1])))
        .groupByKey(Grouped.with(Serdes.String(), Serdes.Long()))
        // Without the cache, every update reaches the changelog, so that there is something to compact.
        .reduce(Math::max, Materialized.<String, Long, KeyValueStore<Bytes, byte[]>>as("table").withCachingDisabled());
    var settings = new Properties();
    settings.put("application.id", "highest");
    settings.put("bootstrap.servers", args[0]);
    settings.put("state.dir", args[1]);
    var streams = new KafkaStreams(builder.build(), settings);
    streams.start();
    System.out.println("ready");
    var query = StoreQueryParameters.fromNameAndType("table", QueryableStoreTypes.<String, Long>keyValueStore());
    for (; !streams.state().hasStartedOrFinishedShuttingDown(); Thread.sleep(500)) {
      var line = new StringBuilder("table");
      try (var rows = streams.store(query).all()) {
        rows.forEachRemaining(row -> line.append(" " + row.key + "=" + row.value));
      } catch (InvalidStateStoreException rebalancing) {
        line.setLength("table".length());
      }
      System.out.println(line);
    }
    System.out.println("fatal the application is in the state " + streams.state());
  }
}
