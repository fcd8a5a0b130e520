require_relative "application"

ActiveRecord::Schema.define { create_table(:counters) { |t| t.integer :n } }
Counter.create!(n: 0)
