import java.io.IOException;
import java.util.List;
import java.util.Map;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.env.PropertiesPropertySourceLoader;
import org.springframework.boot.env.PropertySourceLoader;
import org.springframework.boot.env.YamlPropertySourceLoader;
import org.springframework.core.env.StandardEnvironment;
import org.springframework.core.io.FileSystemResource;

/** Prints the settings that Spring binds from the given file, or else from the environment. */
public final class Bind {
  record Route(String path, int maxRetries, List<String> methods, Map<String, String> labels) {}

  record Shop(
      String name,
      List<String> hosts,
      List<String> allowedOrigins,
      List<String> none,
      List<List<Integer>> grid,
      List<Route> routes) {}

  private Bind() {}

  /** Takes a YAML or properties file, or no argument. */
  public static void main(String[] files) throws IOException {
    var environment = new StandardEnvironment();
    for (var file : files) {
      PropertySourceLoader loader =
          file.endsWith(".yml")
              ? new YamlPropertySourceLoader()
              : new PropertiesPropertySourceLoader();
      var sources = loader.load(file, new FileSystemResource(file));
      sources.forEach(environment.getPropertySources()::addLast);
    }
    System.out.println(Binder.get(environment).bind("shop", Shop.class).get());
  }
}
