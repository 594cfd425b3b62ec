// A Kafka Streams application that joins the stream "purchases" with the table "prices". It prints
// "joined PURCHASE=PRICE" for each purchase. The result depends on the order and the timestamps of the prices.
//
//   Enrich BOOTSTRAP APPLICATION_ID STATE_DIRECTORY
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;

public class Enrich {
  public static void main(String[] args) throws Exception {
    var builder = new StreamsBuilder();
    var strings = Consumed.with(Serdes.String(), Serdes.String());
    builder
        .stream("purchases", strings)
        .leftJoin(builder.table("prices", strings), (purchase, price) -> purchase + "=" + price)
        .foreach((key, joined) -> System.out.println("joined " + joined));
    var settings = new Properties();
    settings.put("bootstrap.servers", args[0]);
    settings.put("application.id", args[1]);
    settings.put("state.dir", args[2]);
    var streams = new KafkaStreams(builder.build(), settings);
    streams.start();
    while (!streams.state().hasStartedOrFinishedShuttingDown()) Thread.sleep(500);
    System.out.println("fatal the application is in the state " + streams.state());
  }
}
