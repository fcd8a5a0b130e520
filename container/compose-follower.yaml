# A follower beside an application that only reads. See docs/guides/COPIES.md.
#     make image
#     marmot follow-token -o container/token web shop.db     # on a member
#     docker compose -f container/compose-follower.yaml up -d
# The image runs as user 999, which must be able to read the token.
name: shop

services:
  follower:
    image: marmot
    # -mode lets the application read the copy under any user id.
    command: follow -mode 644 -bind-monitor :6011 /etc/marmot/token /var/lib/marmot/shop.db
    volumes:
      - ./token:/etc/marmot/token:ro
      - copy:/var/lib/marmot
    # This replaces the image's check, which is for a node.
    healthcheck:
      test: busybox wget -q -O - http://127.0.0.1:6011/health
      interval: 5s
      start_period: 10m
    read_only: true
    restart: unless-stopped

  # Any program with plain SQLite. It opens /data/shop.db.
  application:
    image: datasetteproject/datasette
    command: datasette -h 0.0.0.0 /data/shop.db
    ports: ["8001:8001"]
    volumes:
      # Without nocopy, a /data in this image would give the new volume its owner.
      - copy:/data:ro,nocopy
    depends_on:
      follower:
        condition: service_healthy

volumes:
  copy:
