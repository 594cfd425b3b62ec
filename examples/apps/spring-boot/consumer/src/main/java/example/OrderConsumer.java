package example;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.kafka.support.converter.StringJacksonJsonMessageConverter;
import org.springframework.util.backoff.FixedBackOff;

/** Reads the hub's log into {@link Totals}. */
@SpringBootApplication
public class OrderConsumer {
  /** A record that cannot be converted to an order is logged and skipped. */
  @Bean
  StringJacksonJsonMessageConverter jsonConverter() {
    return new StringJacksonJsonMessageConverter();
  }

  /** Spring's default handler skips a record after ten failures, so a database outage would lose orders. */
  @Bean
  DefaultErrorHandler retryForever() {
    return new DefaultErrorHandler(new FixedBackOff(1000, FixedBackOff.UNLIMITED_ATTEMPTS));
  }

  public static void main(String[] args) {
    SpringApplication.run(OrderConsumer.class, args);
  }
}
