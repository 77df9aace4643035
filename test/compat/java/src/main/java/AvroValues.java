import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.Base64;
import org.apache.avro.Conversions;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericData;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericFixed;
import org.apache.avro.generic.GenericRecord;
import org.apache.avro.io.DecoderFactory;

/** Reads lines of schemas and a record in base64, separated by tabs. The last schema is the record's. Prints each record's field v. */
public class AvroValues {
  public static void main(String[] arguments) throws Exception {
    var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    var output = new PrintStream(System.out, true, StandardCharsets.UTF_8);
    var data = new GenericData();
    data.addLogicalTypeConversion(new Conversions.DecimalConversion());
    for (String line; (line = input.readLine()) != null; ) {
      var parts = line.split("\t", -1);
      var parser = new Schema.Parser();
      Schema schema = null;
      for (int index = 0; index < parts.length - 1; index++) schema = parser.parse(parts[index]);
      var decoder = DecoderFactory.get().binaryDecoder(Base64.getDecoder().decode(parts[parts.length - 1]), null);
      output.println(show(new GenericDatumReader<GenericRecord>(schema, schema, data).read(null, decoder).get("v")));
    }
  }

  /** Its kind, a space and its text. */
  private static String show(Object value) {
    if (value instanceof Float) return "float " + value;
    if (value instanceof Double) return "double " + value;
    if (value instanceof BigDecimal) return "text " + ((BigDecimal) value).toPlainString();
    if (value instanceof GenericFixed) return show(ByteBuffer.wrap(((GenericFixed) value).bytes()));
    if (!(value instanceof ByteBuffer)) return "text " + value;
    return "text " + StandardCharsets.UTF_8.decode(Base64.getEncoder().encode((ByteBuffer) value));
  }
}
