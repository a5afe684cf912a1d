/** The application that the release benchmark deploys: a large layer of dependencies, and many small source files. */
import { randomBytes, randomUUID } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

export const PROJECT_NAME = 'app';
export const PORT = 8080;

const SOURCE_DIRECTORIES = 140;
const FILES_PER_DIRECTORY = 20;
const SOURCE_FILE_BYTES = 4_000;

/** Responds with the version and an ID of the replica, and stops at once on SIGTERM. */
const SERVER = `trap exit TERM
mkdir /tmp/www
cat /app/version /proc/sys/kernel/random/uuid > /tmp/www/index.html
httpd -f -p 80 -h /tmp/www &
wait
`;

/** A third of the dependencies is random, so that they compress about as well as real programs do. */
function dockerfile(megabytes: number): string {
  const megabyte = 'head -c 333333 /dev/urandom; head -c 666667 /dev/zero';
  return `FROM busybox
RUN mkdir /deps && for n in $(seq ${megabytes}); do (${megabyte}) > /deps/${randomUUID()}-$n; done
COPY . /app
CMD ["sh", "/app/server.sh"]
`;
}

const composeFile = (replicas: number) => `name: ${PROJECT_NAME}
services:
  web:
    build: .
    ports: ["${PORT}:80"]
    deploy:
      replicas: ${replicas}
`;

/** Writes a project that shares only its base image with any earlier one. */
export async function writeProject(directory: string, size: { replicas: number; megabytes: number }): Promise<void> {
  for (let index = 0; index < SOURCE_DIRECTORIES; index++) {
    const sources = join(directory, 'src', `module${index}`);
    await mkdir(sources, { recursive: true });
    for (let file = 0; file < FILES_PER_DIRECTORY; file++)
      await writeFile(join(sources, `file${file}.js`), randomBytes(SOURCE_FILE_BYTES / 2).toString('hex'));
  }
  await writeFile(join(directory, 'server.sh'), SERVER);
  await writeFile(join(directory, 'Dockerfile'), dockerfile(size.megabytes));
  await writeFile(join(directory, 'compose.yaml'), composeFile(size.replicas));
}

/** Changes one line of the project, and returns the text with which the new release's responses start. */
export async function changeVersion(directory: string): Promise<string> {
  const version = `${randomUUID()}\n`;
  await writeFile(join(directory, 'version'), version);
  return version;
}
