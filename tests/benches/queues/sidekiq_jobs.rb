# Sidekiq's producer and worker for `run`.
exec("sidekiq", "--require", __FILE__, "--concurrency", "4") if ARGV[0] == "work"
require "sidekiq"

database = ENV.fetch("DATABASE")
store = { url: "redis://127.0.0.1:#{ENV.fetch("PORT")}/#{database}", network_timeout: 10 }
sentinels = ENV.fetch("SENTINELS").split.map { |port| { host: "127.0.0.1", port: port.to_i } }
store.merge!(url: "redis://jobs/#{database}", sentinels: sentinels) unless sentinels.empty?
Sidekiq.configure_client { |config| config.redis = store }
Sidekiq.configure_server { |config| config.redis = store }

class Job
  include Sidekiq::Worker
  def perform(line) = File.write("done", line, mode: "a")
end

unless Sidekiq.server?
  $stdin.each_line do |line|
    Job.perform_async(line)
    File.write("accepted", line, mode: "a")
  rescue Redis::BaseError => error
    warn error.message
    sleep 0.2
    retry
  end
end
