import java.util.List;
import java.util.Map;
import org.openapitools.client.ApiClient;
import org.openapitools.client.ApiException;
import org.openapitools.client.api.DefaultApi;
import org.openapitools.client.model.*;

/** Runs one job with the generated Java client. run.mjs checks the output. */
public class RunJob {
  static final String LOG = "java";

  public static void main(String[] args) throws Exception {
    var api = new DefaultApi(new ApiClient().setBasePath(args[0]).setReadTimeout(70_000));

    var log = api.createLog(LOG, new NewLog().budgetBytes(8L << 30).replication(1));
    System.out.println("budget " + log.getBudgetBytes());
    api.createGroup(LOG, "workers", null, new NewGroup().resultsMs(600_000L).from("earliest"));
    var text = new NewRecord().value("tea").key("ada").headers(Map.of("task", "brew"));
    var binary = new NewRecord().value(Map.of("base64", "/w=="));
    System.out.println("appended " + append(api, null, text, binary).getBaseOffset());
    System.out.println("scheduled " + append(api, "1h", text).getCount());
    api.describeJob(LOG, "workers", 0L, null, null, null);

    var job = api.claimRecords(LOG, "workers", 1, "30s", null, null, null).getRecords().get(0);
    var header = job.getHeaders().get(0);
    System.out.printf("claimed %s %s %s=%s%n", job.getValue(), job.getKey(), header.get(0), header.get(1));
    var done = List.of(new Settlement().token(job.getToken()).result("served"));
    System.out.println("settled " + api.settleRecords(LOG, "workers", done, null).getOutcomes().get(0));
    var status = api.describeJob(LOG, "workers", job.getOffset(), null, null, null);
    System.out.println("job " + status.getOutcome() + " " + status.getResult());
    var records = api.readRecords(LOG, null, null, null, null, null, null, null, null).getRecords();
    System.out.println("binary " + ((Map<?, ?>) records.get(1).getValue()).get("base64"));

    // This throws if the client rejects the fields that a later release adds.
    Purged.fromJson("{\"canceled\":1,\"addedLater\":true}");
    try {
      api.describeLog("missing", null);
    } catch (ApiException error) {
      System.out.println("error " + error.getCode());
    }
  }

  static AppendRecordsResponse append(DefaultApi api, String after, NewRecord... records) throws ApiException {
    return api.appendRecords(
        LOG, List.of(records), null, null, null, null, null, after, null, null, null, null, null, null, null, null);
  }
}
