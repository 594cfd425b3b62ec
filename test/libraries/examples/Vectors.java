import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.HexFormat;
import java.util.Scanner;

/** For each batch, a line of hexadecimal digits: its records, and the batch that they make. */
final class Vectors {
  static String shown(byte[] value) {
    return value == null ? "-" : HexFormat.of().formatHex(value);
  }

  public static void main(String[] args) {
    for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
      try {
        var batch = ByteBuffer.wrap(HexFormat.of().parseHex(lines.nextLine()));
        var records = Sidelog.readBatch(batch);
        if (batch.hasRemaining()) throw new IOException("more than a batch");
        for (var r : records) System.out.print(r.offset() + ":" + r.time() + ":" + shown(r.key()) + ":" + shown(r.value()) + " ");
        System.out.println("| " + shown(Sidelog.encodeBatch(records.stream().map(Sidelog::encode).toList(), 0, 0, 0)));
      } catch (IOException error) {
        System.out.println("bad");
      }
    }
  }
}
