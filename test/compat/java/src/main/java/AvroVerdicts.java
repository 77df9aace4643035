import java.io.BufferedReader;
import java.io.InputStreamReader;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

/** Reads a reader's and a writer's schema from alternating lines, and prints Java Avro's verdict on each pair. */
public class AvroVerdicts {
  public static void main(String[] arguments) throws Exception {
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
      var reader = new Schema.Parser().parse(line);
      var writer = new Schema.Parser().parse(input.readLine());
      System.out.println(SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getType());
    }
  }
}
