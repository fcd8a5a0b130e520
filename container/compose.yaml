# Three nodes, and an application that writes through the first:
#     podman compose -f container/compose.yaml up
#     podman compose -f container/compose.yaml exec db2 marmot status
# On three machines the same command starts each node, with names that they know
# each other by. To reach the dashboard from outside of a container, set AUTH_KEY
# and publish the port of -bind-pane: docs/PANE.md.
name: marmot

x-node: &node
  image: marmot
  build: {context: .., dockerfile: container/Containerfile}
  command: >-
    marmot -peers db1,db2,db3 -bind 0.0.0.0:8610
    -secret-file /etc/marmot/cluster/secret
    -db-dir /var/lib/marmot/databases -raft-path /var/lib/marmot/raft
    -file-changes explicit
  depends_on: {secret: {condition: service_completed_successfully}}
  restart: unless-stopped

services:
  secret:  # is made once, for all of them
    image: marmot
    build: {context: .., dockerfile: container/Containerfile}
    working_dir: /etc/marmot/cluster
    command: sh -c '[ -s secret ] || (umask 077 && marmot secret >secret)'
    volumes: [secret:/etc/marmot/cluster]
  claim:  # keeps the application from writing before its node has started
    image: marmot
    build: {context: .., dockerfile: container/Containerfile}
    command: marmot -claim -db-dir /var/lib/marmot/databases
    volumes: [db1:/var/lib/marmot]
  db1:
    <<: *node
    hostname: db1
    depends_on:  # after claim, which writes to the same volume
      secret: {condition: service_completed_successfully}
      claim: {condition: service_completed_successfully}
    volumes: [secret:/etc/marmot/cluster:ro, db1:/var/lib/marmot]
  db2:
    <<: *node
    hostname: db2
    volumes: [secret:/etc/marmot/cluster:ro, db2:/var/lib/marmot]
  db3:
    <<: *node
    hostname: db3
    volumes: [secret:/etc/marmot/cluster:ro, db3:/var/lib/marmot]
  application:  # any program with SQLite: it shares the files with a node
    image: marmot
    depends_on:
      claim: {condition: service_completed_successfully}
      db1: {condition: service_started}
    environment: {LD_PRELOAD: libmarmot-preload.so}
    volumes: [db1:/var/lib/marmot]
    command: >-
      sh -c 'while sleep 1; do sqlite3 -cmd ".timeout 20000"
      /var/lib/marmot/databases/shop.db "CREATE TABLE IF NOT EXISTS visits(at);
      INSERT INTO visits VALUES(datetime()); SELECT count(*) FROM visits"; done'

volumes: {secret: , db1: , db2: , db3: }
