package example;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.http.HttpStatus;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.util.Assert;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.ResponseStatus;
import org.springframework.web.bind.annotation.RestController;

/** Accepts orders, and appends them to the sidecar's log. */
@SpringBootApplication
@RestController
public class OrderService {
  /** The caller chooses the ID, and sends the same one when it retries. */
  record Order(String id, String product, int quantity) {
    Order {
      Assert.hasText(id, "id must not be empty");
      Assert.hasText(product, "product must not be empty");
      Assert.isTrue(quantity > 0, "quantity must be positive");
    }
  }

  private final KafkaTemplate<String, Order> kafka;

  OrderService(KafkaTemplate<String, Order> kafka) {
    this.kafka = kafka;
  }

  @PostMapping("/orders")
  @ResponseStatus(HttpStatus.ACCEPTED)
  void place(@RequestBody Order order) {
    kafka.send("orders", order.id(), order).join(); // waits until the record is on the sidecar's disk
  }

  public static void main(String[] args) {
    SpringApplication.run(OrderService.class, args);
  }
}
