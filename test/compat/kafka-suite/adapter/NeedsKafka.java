package suite;

import java.lang.reflect.Method;

/** A test reached for something that exists only inside Kafka. It is an Error so that the test's retry loops do not catch it. */
final class NeedsKafka extends Error {
  NeedsKafka(String what) {
    super(what);
  }

  NeedsKafka(Method method) {
    this(method.getDeclaringClass().getSimpleName() + "." + method.getName());
  }
}
