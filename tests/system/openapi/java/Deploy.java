// A program that knows brood only through the generated Java client. Run it with `java -ea`.
// Its argument is the URL of a cluster that was restored from a snapshot, so that its fences are large.
import java.net.URI;
import java.util.List;
import java.util.Map;
import org.openapitools.client.ApiClient;
import org.openapitools.client.ApiException;
import org.openapitools.client.api.*;
import org.openapitools.client.model.*;

public class Deploy {
    static final long MEMORY_BYTES = 4L << 30;
    static final List<String> SLEEP = List.of("/bin/sleep", "100000");

    static void putAndList(ChildrenApi children) throws ApiException {
        ChildSpec spec = new ChildSpec()
            .command(SLEEP)
            .secrets(Map.of("PASSWORD", "correct horse"))
            .limits(new Limits().memoryBytes(MEMORY_BYTES));
        Child put = children.putChild("db", spec, null, null, null, null, null, null, null, "running", null, 0L);
        assert put.getState() == ChildState.RUNNING : put;
        assert put.getSpec().getSecrets().get("PASSWORD").getSet() : put;

        ChildList list = children.listChildren(
            null, null, null, null, null, null, null, null, null, null, null, null, null, null, null, "db", null);
        assert list.getItems().get(0).getSpec().getLimits().getMemoryBytes() == MEMORY_BYTES : list;
    }

    static long readFence(NamesApi names) throws ApiException {
        Name name = names.lookUpName("db", null, null, null, null, null, null, null, null, null, null, null);
        assert name.getFence() > Integer.MAX_VALUE : name;
        return name.getFence();
    }

    static void apply(ApplyApi api) throws ApiException {
        Manifest manifest = new Manifest()
            .application("shop")
            .update(new UpdatePolicy().stableMs(0L))
            .addChildrenItem(new ManifestEntry().name("web").count(2).command(SLEEP));
        Plan plan = api.applyManifest(manifest, true, null, null, null, null, null, null, null, null, null);
        Plan done = api.applyManifest(manifest, null, null, null, null, plan.getPlanId(), null, null, null, "running", null);
        assert done.getResult().getState() == Rollout.StateEnum.SUCCEEDED : done;
    }

    public static void main(String[] arguments) throws ApiException {
        URI url = URI.create(arguments[0]);
        ApiClient client = new ApiClient().setHost(url.getHost()).setPort(url.getPort());
        putAndList(new ChildrenApi(client));
        long fence = readFence(new NamesApi(client));
        apply(new ApplyApi(client));
        System.out.println("a limit of " + MEMORY_BYTES + " bytes, the fence " + fence + ", a manifest");
    }
}
