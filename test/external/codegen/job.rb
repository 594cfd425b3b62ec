# Runs one job with the generated Ruby client. run.mjs checks the output.
require 'openapi_client'
include OpenapiClient

LOG = 'ruby'
OpenapiClient.configure { |config| config.host = ARGV[0] }
api = DefaultApi.new

puts "budget #{api.create_log(LOG, new_log: NewLog.new(budget_bytes: 8 << 30, replication: 1)).budget_bytes}"
api.create_group(LOG, 'workers', new_group: NewGroup.new(results_ms: 600_000, from: 'earliest'))
records = [
  NewRecord.new(value: 'tea', key: 'ada', headers: { task: 'brew' }),
  NewRecord.new(value: { base64: '/w==' })
]
puts "appended #{api.append_records(LOG, records).base_offset}"
puts "scheduled #{api.append_records(LOG, records.take(1), after: '1h').count}"
api.describe_job(LOG, 'workers', 0)

job = api.claim_records(LOG, 'workers', wait: '30s').records[0]
puts "claimed #{job.value} #{job.key} #{job.headers[0].join('=')}"
puts "settled #{api.settle_records(LOG, 'workers', [Settlement.new(token: job.token, result: 'served')]).outcomes[0]}"
status = api.describe_job(LOG, 'workers', job.offset)
puts "job #{status.outcome} #{status.result}"
puts "binary #{api.read_records(LOG).records[1].value[:base64]}"

begin
  api.describe_log('missing')
rescue ApiError => e
  puts "error #{e.code}"
end
