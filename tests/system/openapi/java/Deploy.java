// A program that knows brood only through the generated Java client. Run it with `java -ea`.
// Its argument is the URL of a cluster that was restored from a snapshot, so that its fences are large.
import java.lang.reflect.Method;
import java.lang.reflect.Parameter;
import java.net.URI;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import org.openapitools.client.ApiClient;
import org.openapitools.client.api.*;
import org.openapitools.client.model.*;

public class Deploy {
    static final long MEMORY_BYTES = 4L << 30;
    static final List<String> SLEEP = List.of("/bin/sleep", "100000");

    // The generated methods take every parameter by position, and each new one would shift the others.
    @SuppressWarnings("unchecked")
    static <T> T call(Object api, String operation, Map<String, Object> named) throws Exception {
        Method method = Arrays.stream(api.getClass().getMethods())
            .filter(each -> each.getName().equals(operation)).findFirst().orElseThrow();
        List<String> names = Arrays.stream(method.getParameters()).map(Parameter::getName).toList();
        assert names.containsAll(named.keySet()) : names;
        return (T) method.invoke(api, names.stream().map(named::get).toArray());
    }

    static void putAndList(ChildrenApi children) throws Exception {
        ChildSpec spec = new ChildSpec()
            .command(SLEEP)
            .secrets(Map.of("PASSWORD", "correct horse"))
            .limits(new Limits().memoryBytes(MEMORY_BYTES));
        Child put = call(children, "putChild", Map.of("name", "db", "childSpec", spec, "wait", "running", "stableMs", 0L));
        assert put.getState() == ChildState.RUNNING : put;
        assert put.getSpec().getSecrets().get("PASSWORD").getSet() : put;

        ChildList list = call(children, "listChildren", Map.of("prefix", "db", "specs", true));
        assert list.getItems().get(0).getSpec().getLimits().getMemoryBytes() == MEMORY_BYTES : list;
    }

    static long readFence(NamesApi names) throws Exception {
        Name name = call(names, "lookUpName", Map.of("name", "db"));
        assert name.getFence() > Integer.MAX_VALUE : name;
        return name.getFence();
    }

    static void apply(ApplyApi api) throws Exception {
        Manifest manifest = new Manifest()
            .application("shop")
            .update(new UpdatePolicy().stableMs(0L))
            .addChildrenItem(new ManifestEntry().name("web").count(2).command(SLEEP));
        Plan plan = call(api, "applyManifest", Map.of("manifest", manifest, "dryRun", true));
        Plan done = call(api, "applyManifest", Map.of("manifest", manifest, "ifPlan", plan.getPlanId(), "wait", "running"));
        assert done.getResult().getState() == Rollout.StateEnum.SUCCEEDED : done;
    }

    public static void main(String[] arguments) throws Exception {
        URI url = URI.create(arguments[0]);
        ApiClient client = new ApiClient().setHost(url.getHost()).setPort(url.getPort());
        putAndList(new ChildrenApi(client));
        long fence = readFence(new NamesApi(client));
        apply(new ApplyApi(client));
        System.out.println("a limit of " + MEMORY_BYTES + " bytes, the fence " + fence + ", a manifest");
    }
}
