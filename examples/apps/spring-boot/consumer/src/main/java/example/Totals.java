package example;

import java.util.List;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.util.Assert;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** The read model: the quantity that has been ordered of each product. */
@RestController
public class Totals {
  record Order(String id, String product, int quantity) {
    Order {
      Assert.hasText(id, "id must not be empty");
      Assert.hasText(product, "product must not be empty");
    }
  }

  record Total(String product, long quantity) {}

  private final JdbcClient db;

  Totals(JdbcClient db) {
    this.db = db;
  }

  @KafkaListener(topics = "orders", groupId = "totals")
  @Transactional
  public void count(Order order) {
    int inserted = db.sql("INSERT INTO counted VALUES (?) ON CONFLICT DO NOTHING").param(order.id()).update();
    if (inserted == 0) return; // a duplicate
    db.sql("""
        INSERT INTO totals VALUES (:product, :quantity)
        ON CONFLICT (product) DO UPDATE SET quantity = totals.quantity + :quantity
        """).paramSource(order).update();
  }

  @GetMapping("/totals")
  public List<Total> list() {
    return db.sql("SELECT product, quantity FROM totals ORDER BY product").query(Total.class).list();
  }
}
