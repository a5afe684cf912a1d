# Adds the commands of BusyBox to an image from `ruche image pack`.
FROM busybox-program
RUN ["/bin/busybox", "--install", "-s", "/bin"]
