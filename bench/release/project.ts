/** The application that the release benchmark deploys: a large layer of dependencies, and many small source files. */
import { randomBytes, randomUUID } from 'node:crypto';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

export const PORT = 8080;

export interface ProjectShape {
  readonly replicas: number;
  /** The size of the dependencies. */
  readonly megabytes: number;
  /** How long a replica needs before it listens. */
  readonly startSeconds?: number;
  /** Whether the service has a volume, which has a standby. */
  readonly hasStandby?: boolean;
}

const SOURCE_DIRECTORIES = 140;
const FILES_PER_DIRECTORY = 20;
const SOURCE_FILE_BYTES = 4_000;

/** Responds with the version and an ID of the replica, and stops at once on SIGTERM. */
const serverScript = ({ startSeconds = 0 }: ProjectShape) => `trap exit TERM
sleep ${startSeconds}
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

/** Each project has its own name, so that nothing of an earlier stack applies to it. */
function composeFile({ replicas, hasStandby }: ProjectShape): string {
  const name = `app-${randomUUID().slice(0, 8)}`;
  const web = { build: '.', ports: [`${PORT}:80`], deploy: { replicas } };
  if (!hasStandby) return JSON.stringify({ name, services: { web } });
  const services = { web: { ...web, volumes: ['data:/data'] } };
  return JSON.stringify({ name, 'x-ruche': { standby: '10s' }, services, volumes: { data: {} } });
}

export async function projectName(directory: string): Promise<string> {
  return JSON.parse(await readFile(join(directory, 'compose.yaml'), 'utf8')).name;
}

/** Writes a project that shares only its base image with any earlier one. */
export async function writeProject(directory: string, shape: ProjectShape): Promise<void> {
  for (let index = 0; index < SOURCE_DIRECTORIES; index++) {
    const sources = join(directory, 'src', `module${index}`);
    await mkdir(sources, { recursive: true });
    for (let file = 0; file < FILES_PER_DIRECTORY; file++)
      await writeFile(join(sources, `file${file}.js`), randomBytes(SOURCE_FILE_BYTES / 2).toString('hex'));
  }
  await writeFile(join(directory, 'server.sh'), serverScript(shape));
  await writeFile(join(directory, 'Dockerfile'), dockerfile(shape.megabytes));
  await writeFile(join(directory, 'compose.yaml'), composeFile(shape));
}

/** Changes one line of the project, and returns the text with which the new release's responses start. */
export async function changeVersion(directory: string): Promise<string> {
  const version = `${randomUUID()}\n`;
  await writeFile(join(directory, 'version'), version);
  return version;
}
