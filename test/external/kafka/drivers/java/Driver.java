// The driver for Kafka's Java client and its console tools. README.md describes the operations.
import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.function.Function;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.common.utils.internals.Exit;

public class Driver {
  static final ObjectMapper JSON = new ObjectMapper();
  static final PrintStream OUT = new PrintStream(new FileOutputStream(FileDescriptor.out), true, UTF_8);
  static final Map<String, CountDownLatch> SIGNALS = new ConcurrentHashMap<>();
  static final Map<String, Producer<String, String>> PRODUCERS = new ConcurrentHashMap<>();
  static final Duration POLL = Duration.ofMillis(100);

  final JsonNode request;
  final String topic;
  final String group;
  final TopicPartition partition;

  Driver(JsonNode request) {
    this.request = request;
    topic = text("topic");
    group = text("group");
    partition = new TopicPartition(topic, 0);
  }

  public static void main(String[] args) throws IOException {
    serve(Driver::new);
  }

  static void serve(Function<JsonNode, Driver> create) throws IOException {
    var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    for (String line; (line = input.readLine()) != null; ) new Thread(create.apply(JSON.readTree(line))::respond).start();
    Runtime.getRuntime().halt(0);
  }

  void respond() {
    try {
      send("result", run());
    } catch (Exception error) {
      Throwable cause = error;
      while (!(cause instanceof ApiException) && cause.getCause() != null) cause = cause.getCause();
      var code = cause instanceof ApiException ? Errors.forException(cause).code() : null;
      send("error", JSON.createObjectNode().put("code", code).put("message", cause.toString()));
    }
  }

  void send(String field, Object value) {
    OUT.println(JSON.createObjectNode().put("id", request.get("id").asInt()).set(field, JSON.valueToTree(value)));
  }

  String text(String field) {
    return request.path(field).asText();
  }

  List<String> texts(String field) {
    return request.get(field).valueStream().map(JsonNode::asText).toList();
  }

  CountDownLatch signal(String field) {
    return SIGNALS.computeIfAbsent(text(field), name -> new CountDownLatch(1));
  }

  Object run() throws Exception {
    switch (text("op")) {
      case "signal" -> signal("name").countDown();
      case "consume" -> consume();
      case "follow" -> follow();
      case "openProducer" -> PRODUCERS.put(topic, new KafkaProducer<>(config(), new StringSerializer(), new StringSerializer()));
      case "send" -> { return sendRecord(); }
      case "produce" -> { return produce(); }
      case "read" -> { return read(); }
      case "tool" -> { return runTool(); }
      default -> {
        try (var admin = Admin.create(config())) { return administer(admin); }
      }
    }
    return null;
  }

  Map<String, Object> config() {
    var config = new HashMap<String, Object>(Map.of("bootstrap.servers", text("address"), "client.id", text("clientId")));
    if (text("ca").isEmpty()) return config;
    var login = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"%s\" password=\"%s\";";
    config.putAll(Map.of("security.protocol", "SASL_SSL", "sasl.mechanism", "PLAIN"));
    config.putAll(Map.of("ssl.truststore.type", "PEM", "ssl.truststore.location", text("ca")));
    config.put("sasl.jaas.config", login.formatted(text("user"), text("password")));
    return config;
  }

  List<Long> produce() throws Exception {
    var config = config();
    config.putAll(Map.of("enable.idempotence", text("idempotent"), "compression.type", text("codec")));
    config.putAll(Map.of("batch.size", text("batchSize"), "linger.ms", 100));
    if (!text("transactionalId").isEmpty()) config.put("transactional.id", text("transactionalId"));
    try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
      if (config.containsKey("transactional.id")) producer.initTransactions();
      var deliveries = new ArrayList<Future<RecordMetadata>>();
      for (var given : request.get("records")) {
        var record = new ProducerRecord<>(
            topic, null, given.get("time").asLong(), given.get("key").textValue(), given.get("value").textValue());
        for (var header : given.get("headers")) {
          var value = header.get(1).textValue();
          record.headers().add(header.get(0).asText(), value == null ? null : value.getBytes(UTF_8));
        }
        deliveries.add(producer.send(record));
      }
      var offsets = new ArrayList<Long>();
      for (var delivery : deliveries) offsets.add(delivery.get().offset());
      return offsets;
    }
  }

  static JsonNode convert(ConsumerRecord<String, String> record) {
    var json = JSON.createObjectNode().put("topic", record.topic()).put("offset", record.offset());
    var headers = json.put("key", record.key()).put("value", record.value()).putArray("headers");
    for (var header : record.headers())
      headers.addArray().add(header.key()).add(header.value() == null ? null : new String(header.value(), UTF_8));
    return json.put("time", record.timestamp());
  }

  List<JsonNode> read() {
    try (var consumer = new KafkaConsumer<>(config(), new StringDeserializer(), new StringDeserializer())) {
      consumer.assign(List.of(partition));
      consumer.seek(partition, request.get("offset").asLong());
      var records = new ArrayList<JsonNode>();
      int count = request.get("count").asInt();
      while (records.size() < count) consumer.poll(POLL).forEach(record -> records.add(convert(record)));
      return records.subList(0, count);
    }
  }

  void consume() throws InterruptedException {
    var config = config();
    config.putAll(Map.of("group.id", group, "group.protocol", text("protocol"), "enable.auto.commit", false));
    config.putAll(Map.of("auto.offset.reset", "earliest", "allow.auto.create.topics", false));
    config.putAll(Map.of("metadata.max.age.ms", 1000, "max.poll.records", 1));
    if (!text("assignor").isEmpty()) config.put("group.remote.assignor", text("assignor"));
    if (text("protocol").equals("classic")) {
      var assignor = request.get("cooperative").asBoolean() ? CooperativeStickyAssignor.class : RangeAssignor.class;
      config.putAll(Map.of("session.timeout.ms", text("sessionMs"), "heartbeat.interval.ms", 300));
      config.put("partition.assignment.strategy", assignor.getName());
    }
    try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(texts("topics"));
      var offsets = new HashMap<TopicPartition, OffsetAndMetadata>();
      while (signal("stopOn").getCount() > 0) {
        for (var record : consumer.poll(POLL)) {
          send("event", Map.of("record", convert(record)));
          offsets.put(new TopicPartition(record.topic(), 0), new OffsetAndMetadata(record.offset() + 1));
        }
        if (offsets.isEmpty()) continue;
        if (!text("commitOn").isEmpty()) signal("commitOn").await();
        try {
          consumer.commitSync(offsets);
          send("event", Map.of("committed", true));
        } catch (CommitFailedException | RebalanceInProgressException error) {
          // The client rejoins by itself after it has lost all connections, and refuses to commit until the next poll.
          if (error instanceof RebalanceInProgressException && text("commitOn").isEmpty()) continue;
          send("event", Map.of("committed", false));
        }
        offsets.clear();
      }
    }
  }

  int sendRecord() throws Exception {
    return PRODUCERS.get(topic).send(new ProducerRecord<>(topic, text("key"), text("value"))).get().partition();
  }

  void follow() {
    var config = config();
    config.putAll(Map.of("group.id", group, "auto.offset.reset", "earliest"));
    try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(texts("topics"));
      while (true) consumer.poll(POLL).forEach(record -> send("event", Map.of("record", convert(record))));
    }
  }

  Object administer(Admin admin) throws Exception {
    return switch (text("op")) {
      case "offset" -> {
        long time = request.get("time").asLong();
        var spec = time == -2 ? OffsetSpec.earliest() : time == -1 ? OffsetSpec.latest() : OffsetSpec.forTimestamp(time);
        yield admin.listOffsets(Map.of(partition, spec)).partitionResult(partition).get().offset();
      }
      case "createTopic" -> {
        var configs = new HashMap<String, String>();
        request.get("configs").forEachEntry((name, value) -> configs.put(name, value.asText()));
        var newTopic = new NewTopic(topic, request.get("partitions").asInt(), (short) 1).configs(configs);
        yield admin.createTopics(List.of(newTopic)).all().get();
      }
      case "deleteTopic" -> admin.deleteTopics(List.of(topic)).all().get();
      case "listTopics" -> admin.listTopics().names().get();
      case "topicConfigs" -> {
        var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
        var configs = JSON.createObjectNode();
        for (var entry : admin.describeConfigs(List.of(resource)).all().get().get(resource).entries())
          configs.put(entry.name(), entry.value());
        yield configs;
      }
      case "listGroups" -> admin.listGroups().all().get().stream().map(GroupListing::groupId).toList();
      case "describeGroup" -> {
        var found = admin.describeConsumerGroups(List.of(group)).all().get().get(group);
        var members = found.members().stream().map(one -> Map.of("memberId", one.consumerId(), "clientId", one.clientId()));
        yield Map.of("state", found.groupState().toString(), "members", members.toList());
      }
      case "position" -> {
        var position = admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get().get(partition);
        yield position == null ? -1 : position.offset();
      }
      case "deleteGroup" -> admin.deleteConsumerGroups(List.of(group)).all().get();
      default -> throw new IllegalArgumentException(text("op"));
    };
  }

  /** Runs a console tool in this JVM, which saves a startup. It replaces the standard streams, so it must run alone. */
  Object runTool() throws Exception {
    var output = new ByteArrayOutputStream();
    var status = new CompletableFuture<Integer>();
    System.setIn(new ByteArrayInputStream(text("input").getBytes(UTF_8)));
    System.setOut(new PrintStream(output, true, UTF_8));
    System.setErr(System.out);
    Exit.setExitProcedure((code, message) -> status.complete(code));
    Class.forName(text("mainClass")).getMethod("main", String[].class)
        .invoke(null, (Object) texts("args").toArray(String[]::new));
    return Map.of("status", status.getNow(0), "output", output.toString(UTF_8));
  }
}
