FROM base
RUN mkdir /www && echo "Hello from the registry" > /www/index.html
USER nobody
CMD ["httpd", "-f", "-p", "8080", "-h", "/www"]
