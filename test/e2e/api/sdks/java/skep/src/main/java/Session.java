import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.util.List;
import org.openapitools.client.ApiClient;
import org.openapitools.client.ApiException;
import org.openapitools.client.api.*;
import org.openapitools.client.model.*;

/** One session with the client that openapi-generator generates. */
public class Session {
  private static final long PAUSE_MS = 100;

  public static void main(String[] args) throws Exception {
    ApiClient client = new ApiClient().setBasePath(System.getenv("SKEP_URL"));
    ServiceApi services = new ServiceApi(client);
    SecretApi secrets = new SecretApi(client);

    new SwarmApi(client)
        .swarmInit(new SwarmInitRequest().listenAddr("127.0.0.1:0").advertiseAddr("127.0.0.1"));

    byte[] password = "hunter2".getBytes(StandardCharsets.UTF_8);
    String secret = secrets.secretCreate(new SecretSpec().name("password").data(password)).getID();
    NetworkCreateRequest backend = new NetworkCreateRequest().name("backend").driver("overlay");
    String network = new NetworkApi(client).networkCreate(backend).getId();

    SecretReferenceFileTarget file =
        new SecretReferenceFileTarget().name("password").UID("0").GID("0").mode(0444L);
    ContainerSpec container =
        new ContainerSpec()
            .image("busybox")
            .putLabelsItem("skep.sim.log", "hello@50ms")
            .addSecretsItem(new SecretReference().secretID(secret).secretName("password")._file(file));
    TaskSpec task =
        new TaskSpec()
            .containerSpec(container)
            .addNetworksItem(new NetworkAttachmentConfig().target(network));
    String id = services.serviceCreate(new ServiceSpec().name("web").taskTemplate(task), null).getID();

    Service service = services.serviceInspect(id, null);
    long version = service.getVersion().getIndex();
    ServiceSpec spec =
        service.getSpec().mode(new ServiceMode().replicated(new ReplicatedService().replicas(3L)));
    services.serviceUpdate(version, id, spec, null, null, null);
    try {
      services.serviceUpdate(version, id, spec, null, null, null);
      throw new AssertionError("a stale update was accepted");
    } catch (ApiException refusal) {
      check(refusal.getResponseBody().contains("update out of sequence"), refusal.getResponseBody());
    }

    TaskApi tasks = new TaskApi(client);
    String filters = "{\"service\": [\"web\"], \"desired-state\": [\"running\"]}";
    while (countRunning(tasks.taskList(filters)) != 3) Thread.sleep(PAUSE_MS);

    while (!Files.readString(
            services.serviceLogs(id, null, null, true, null, null, null, null, null, "1").toPath(),
            StandardCharsets.ISO_8859_1)
        .contains("hello")) {
      Thread.sleep(PAUSE_MS);
    }

    services.serviceDelete(id);
    secrets.secretDelete(secret);
    check(services.serviceList(null, null).isEmpty(), "a service is left");

    StackApi stacks = new StackApi(client);
    ComposeService web = new ComposeService().image("busybox");
    StackDeployment good = deploy(stacks, web);
    check(good.getStatus() == DeploymentStatus.CONVERGED, good.toString());
    check(good.getWarnings().isEmpty(), good.toString());

    StackDeployment bad = deploy(stacks, web.putLabelsItem("skep.sim.exit", "7@100ms"));
    check(bad.getStatus() == DeploymentStatus.FAILED, bad.toString());
    check(bad.getCause().getExitCode() == 7, bad.toString());

    String from = bad.getDeploymentId();
    String to = bad.getRollbackTo();
    StackDeployment back = stacks.stackRollback(from, to, "shop", null, null, null, null, true, null, null, null);
    check(back.getStatus() == DeploymentStatus.CONVERGED, back.toString());
  }

  private static StackDeployment deploy(StackApi stacks, ComposeService web) throws ApiException {
    ComposeModel model = new ComposeModel().putServicesItem("web", web);
    return stacks.stackDeploy("shop", model, null, null, null, null, null, null, true, null, null, null);
  }

  private static long countRunning(List<Task> tasks) {
    return tasks.stream()
        .filter(task -> task.getStatus().getState() == TaskState.RUNNING)
        .count();
  }

  private static void check(boolean isTrue, String message) {
    if (!isTrue) throw new AssertionError(message);
  }
}
