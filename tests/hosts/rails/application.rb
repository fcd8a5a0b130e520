# A counter that is read and then written in one transaction.
require "rails"
require "active_record/railtie"
require "action_controller/railtie"

class CounterApplication < Rails::Application
  config.root = __dir__
  config.eager_load = false
  config.logger = Logger.new($stderr, level: :warn)
  config.log_level = :warn
  routes.append do
    resource :counter, only: %i[show create]
    get "up" => "rails/health#show"
  end
end

CounterApplication.initialize!

class Counter < ActiveRecord::Base
end

class CountersController < ActionController::API
  def show
    render plain: Counter.first.n.to_s
  end

  def create
    counter = Counter.transaction { Counter.first.tap { |c| c.update!(n: c.n + 1) } }
    render plain: counter.n.to_s
  end
end
