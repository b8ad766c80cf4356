import com.fasterxml.jackson.core.type.TypeReference;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.File;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.env.PropertiesPropertySourceLoader;
import org.springframework.boot.env.PropertySourceLoader;
import org.springframework.boot.env.SpringApplicationJsonEnvironmentPostProcessor;
import org.springframework.boot.env.YamlPropertySourceLoader;
import org.springframework.core.env.StandardEnvironment;
import org.springframework.core.env.SystemEnvironmentPropertySource;
import org.springframework.core.io.FileSystemResource;

/** Prints what Spring binds from each file, as a line of JSON. It must not know Tenure. */
public final class Bind {
  record Route(
      String path, Integer maxRetries, List<String> methods, Map<String, String> extraHeaders) {}

  record Shop(
      String name,
      List<String> allowedOrigins,
      List<List<Integer>> grid,
      Route defaultRoute,
      List<Route> routes,
      Map<String, String> labels,
      Map<String, List<String>> roleMap,
      Map<String, Route> backends,
      List<Map<String, String>> ruleSets) {}

  private static final ObjectMapper JSON = new ObjectMapper();

  private Bind() {}

  /** Takes YAML files, properties files, and JSON files with the variables of a process. */
  public static void main(String[] files) throws IOException {
    for (var file : files) {
      var binder = Binder.get(load(file));
      var bean = bind(binder, Bindable.of(Shop.class));
      var map = bind(binder, Bindable.mapOf(String.class, Object.class));
      System.out.write(JSON.writeValueAsBytes(Map.of("bean", bean, "map", map)));
      System.out.println();
    }
  }

  private static StandardEnvironment load(String file) throws IOException {
    var environment = new StandardEnvironment();
    var sources = environment.getPropertySources();
    if (file.endsWith(".json")) {
      var name = StandardEnvironment.SYSTEM_ENVIRONMENT_PROPERTY_SOURCE_NAME;
      var variables = JSON.readValue(new File(file), new TypeReference<Map<String, Object>>() {});
      sources.replace(name, new SystemEnvironmentPropertySource(name, variables));
      new SpringApplicationJsonEnvironmentPostProcessor().postProcessEnvironment(environment, null);
    } else {
      PropertySourceLoader loader =
          file.endsWith(".yml")
              ? new YamlPropertySourceLoader()
              : new PropertiesPropertySourceLoader();
      loader.load(file, new FileSystemResource(file)).forEach(sources::addLast);
    }
    return environment;
  }

  private static Object bind(Binder binder, Bindable<?> target) {
    try {
      var result = binder.bind("shop", target);
      return result.isBound() ? result.get() : "unbound";
    } catch (BindException error) {
      return "failed";
    }
  }
}
