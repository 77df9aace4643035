package suite;

import java.lang.reflect.*;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import javassist.util.proxy.ProxyFactory;
import org.objenesis.ObjenesisHelper;

/** Creates an instance of any class or interface whose methods all go to one handler. No constructor runs. */
final class Proxies {
  private static final Map<Class<?>, Class<?>> SUBCLASSES = new ConcurrentHashMap<>();

  interface Handler {
    Object handle(Method method, Object[] args) throws Exception;
  }

  static <T> T create(Class<T> type, Handler handler) {
    if (Modifier.isFinal(type.getModifiers())) throw new NeedsKafka(type.getSimpleName());
    var proxy = (javassist.util.proxy.Proxy) ObjenesisHelper.newInstance(SUBCLASSES.computeIfAbsent(type, Proxies::subclass));
    proxy.setHandler((self, method, original, args) ->
        method.getName().equals("toString") ? type.getSimpleName() : handler.handle(method, args));
    return type.cast(proxy);
  }

  private static Class<?> subclass(Class<?> type) {
    ProxyFactory factory = new ProxyFactory();
    if (type.isInterface()) factory.setInterfaces(new Class<?>[] {type});
    else factory.setSuperclass(type);
    // Scala compiles default arguments to methods, which must keep working.
    factory.setFilter(method -> method.getDeclaringClass() != Object.class && !method.getName().contains("$default$"));
    return factory.createClass();
  }
}
