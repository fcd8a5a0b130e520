# Usage: ruby.rb PATH. ../scenario.py describes the commands.
require "sqlite3"

INSERT = "INSERT INTO t(tag) VALUES(?)"

path = ARGV[0]
if ENV["EXTENSION"]
  loader = SQLite3::Database.new(":memory:")
  loader.enable_load_extension(true)
  loader.load_extension(ENV["EXTENSION"])
  path = "file:#{path}?vfs=marmot"
end
db = SQLite3::Database.new(path)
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
  "order" => lambda do |tag|
    db.transaction(:immediate) do
      db.execute(INSERT, [tag.encode("UTF-8")])
      raise "rejected" unless File.read(tag).empty?

      db.execute(INSERT, [tag.encode("UTF-8")])
    end
    tag
  end,
  "returning" => lambda do |tag|
    insert = ["#{INSERT} RETURNING id", [tag.encode("UTF-8")]]
    "#{tag} #{ENV["FETCH"] == "all" ? db.execute(*insert)[0][0] : db.get_first_value(*insert)}"
  end,
  "open" => ->(sql) { (cursor = db.query(sql)).next[0] },
  "drain" => ->(_) { (1 + cursor.count).tap { cursor.close } }
}

$stdout.sync = true
$stdin.each_line(chomp: true) do |line|
  verb, argument = line.split(" ", 2)
  puts "ok #{commands[verb].call(argument)}"
rescue SQLite3::Exception, RuntimeError => e
  db.rollback if db.transaction_active?
  puts "error #{argument}: #{e.message}"
end
