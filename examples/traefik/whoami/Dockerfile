FROM base
USER nobody
CMD echo "$SITE is served by $(hostname)" > /tmp/index.html && exec httpd -f -p 8080 -h /tmp
