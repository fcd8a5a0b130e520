listen-http: ":8080"
base-url: http://ntfy.example.com
cache-file: /var/lib/ntfy/cache.db
attachment-cache-dir: /var/lib/ntfy/attachments
# All requests of a test come from one address.
visitor-request-limit-burst: 1000000
visitor-subscription-limit: 1000
