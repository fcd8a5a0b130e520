# Three nodes, and an application that writes through the first:
#     make image
#     podman-compose -f container/compose.yaml --profile setup run --rm setup
#     podman-compose -f container/compose.yaml up -d
#     podman-compose -f container/compose.yaml exec db2 marmot status
# Run commands in a node's container, which has the key of its control pane.
# To reach the dashboard from outside, set AUTH_KEY and MARMOT_BIND_PANE, and
# publish that port. See docs/guides/CONTAINERS.md and docs/reference/ACCESS.md.
name: marmot

x-node: &node
  image: marmot
  environment:
    MARMOT_PEERS: db1,db2,db3
    MARMOT_BIND: 0.0.0.0:8610
    MARMOT_SECRET_FILE: /etc/marmot/cluster/secret
    MARMOT_DB_DIR: /var/lib/marmot/databases
    MARMOT_RAFT_PATH: /var/lib/marmot/raft
  read_only: true
  restart: unless-stopped

services:
  # Creates the secret once, and copies the launcher for the application. The
  # claim keeps the application from writing before its node has started.
  # If you add an application on db2 or db3, claim that volume in the same way.
  # Run this service again after an upgrade. Do not name it in depends_on: Podman
  # does not restart a container that depends on one that has exited.
  setup:
    profiles: [setup]
    image: marmot
    working_dir: /etc/marmot/cluster
    command:
    - sh
    - -ec
    - |
      [ -s secret ] || (umask 077 && marmot secret >secret)
      install-launcher /marmot
      marmot -claim -db-dir /var/lib/marmot/databases
    volumes: [secret:/etc/marmot/cluster, launcher:/marmot, db1:/var/lib/marmot]
  db1:
    <<: *node
    hostname: db1
    volumes: [secret:/etc/marmot/cluster:ro, db1:/var/lib/marmot]
  db2:
    <<: *node
    hostname: db2
    volumes: [secret:/etc/marmot/cluster:ro, db2:/var/lib/marmot]
  db3:
    <<: *node
    hostname: db3
    volumes: [secret:/etc/marmot/cluster:ro, db3:/var/lib/marmot]
  # Replace the image and the command. The image may have glibc, musl or no libc.
  application:
    image: docker.io/library/python:3-slim
    user: "1000:999"  # Any user works, in the node's group.
    volumes: [db1:/var/lib/marmot, launcher:/marmot:ro]
    environment:
      MARMOT_REQUIRE: "1"  # On a volume without a claim, fail until the node runs.
    restart: unless-stopped
    entrypoint: [/marmot/bin/marmot-run, --]
    command:
    - python3
    - -uc
    - |
      import sqlite3, time
      db = sqlite3.connect("/var/lib/marmot/databases/shop.db", timeout=60, isolation_level=None)
      db.execute("CREATE TABLE IF NOT EXISTS visits(at)")
      while True:
          at = time.time_ns()
          db.execute("INSERT INTO visits VALUES(?)", [at])
          print("visit", at)
          time.sleep(0.2)

volumes: {secret: , launcher: , db1: , db2: , db3: }
