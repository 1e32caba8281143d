# Sidekiq, which reads REDIS_URL itself. ../doc.go describes the roles.

require "sidekiq"
require "sidekiq/api"

$stdout.sync = true
Redis.silence_deprecations = true
Sidekiq.options[:poll_interval_average] = 0.5

class FlakyJob
  include Sidekiq::Job
  sidekiq_retry_in { 1 }

  def perform(name, failures)
    Sidekiq.redis do |redis|
      raise "planned failure" if redis.hincrby("attempts", name, 1) <= failures
      redis.hset("finished", name, 1)
    end
  end
end

class CountedJob
  include Sidekiq::Job

  def perform(job, seconds = 0.025)
    sleep seconds
    $stdout.write("ran #{job}\n")
  end
end

def expect(actual, wanted)
  raise "got #{actual.inspect}, want #{wanted.inspect}" unless actual == wanted
end

def wait_until(what)
  puts "waiting until #{what}"
  sleep 0.1 until yield
end

def attempts_of(name)
  Sidekiq.redis do |redis|
    wait_until("job #{name} has finished") { redis.hexists("finished", name) }
    redis.hget("attempts", name).to_i
  end
end

def check
  wait_until("both workers are registered") { Sidekiq::ProcessSet.new.size == 2 }
  later = FlakyJob.perform_in(3600, "later", 0)
  10.times { |n| FlakyJob.perform_async(n, 0) }
  FlakyJob.perform_in(1, "scheduled", 0)
  FlakyJob.perform_async("retried", 1)
  dead = FlakyJob.set(retry: 0).perform_async("revived", 1)
  wait_until("the job is dead") { Sidekiq::DeadSet.new.find_job(dead) }
  expect(page("/morgue").include?("planned failure"), true)
  Sidekiq::DeadSet.new.retry_all
  [*0..9, "scheduled"].each { |name| expect(attempts_of(name), 1) }
  %w[retried revived].each { |name| expect(attempts_of(name), 2) }

  expect(Sidekiq::ScheduledSet.new.map(&:jid), [later])
  first, second, third = Array.new(3) { FlakyJob.set(queue: "idle").perform_async("idle", 0) }
  idle = Sidekiq::Queue.new("idle")
  idle.find_job(second).delete
  expect(idle.map(&:jid), [third, first])
  %w[/ /busy /queues /queues/idle /retries /scheduled /stats].each { |path| page(path) }
  idle.clear
  expect(Sidekiq::Stats.new.enqueued, 0)
  wait_until("the failures are counted") { Sidekiq::Stats.new.failed == 2 }
end

# Returns a page of the dashboard.
def page(path)
  require "rack"
  require "sidekiq/web"
  response = Rack::MockRequest.new(Sidekiq::Web).get(path, "rack.session" => {})
  expect(response.status, 200)
  response.body
end

def produce
  $stdin.each_line(chomp: true) do |request|
    puts "ok #{request == "unfinished" ? Sidekiq::Queue.new.size : CountedJob.perform_async(request)}"
  rescue Redis::BaseError => error
    puts "error #{error.inspect}"
  end
end

def push_jobs(numbers)
  Sidekiq::Client.push_bulk("class" => CountedJob, "args" => numbers.map { |n| ["job##{n}", 0] })
end

def fill
  Integer(ENV.fetch("JOBS")).times.each_slice(1000) { |numbers| push_jobs(numbers) }
end

def push_bulk
  expect(push_jobs(30_000.times).size, 30_000)
  expect(Sidekiq::Queue.new.size, 30_000)
end

def work
  exec "sidekiq", "--require", File.expand_path(__FILE__), "--concurrency", "4"
end

send(ARGV.fetch(0)) unless Sidekiq.server?
