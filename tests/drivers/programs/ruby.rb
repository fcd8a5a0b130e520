# Usage: ruby.rb PATH. ../scenario.py describes the commands.
require "sqlite3"

db = SQLite3::Database.new(ARGV[0])
db.busy_timeout = 30000
cursor = nil
commands = {
  "exec" => ->(sql) { db.execute(sql).size },
  "add" => lambda do |tag|
    db.transaction(:immediate) do
      count = db.get_first_value("SELECT count(*) FROM t")
      db.execute("INSERT INTO t(tag, seen) VALUES(?, ?)", [tag.encode("UTF-8"), count])
    end
    tag
  end,
  "open" => ->(sql) { (cursor = db.query(sql)).next[0] },
  "drain" => ->(_) { (1 + cursor.count).tap { cursor.close } }
}

$stdout.sync = true
$stdin.each_line(chomp: true) do |line|
  verb, argument = line.split(" ", 2)
  puts "ok #{commands[verb].call(argument)}"
rescue SQLite3::Exception => e
  db.rollback if db.transaction_active?
  puts "error #{e.message}"
end
