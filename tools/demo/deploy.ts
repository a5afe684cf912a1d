// The demo that `npm start` runs on its lab. It loads the images of examples/slip-poule, runs `ruche deploy` and
// prints commands to try.
import { execFile, spawnSync } from 'node:child_process';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { callApi, uploadTo } from '../../src/client/index.ts';
import { checkBtrfs } from '../../src/diagnostics/host/kernel.ts';
import { type ApiImage, hasCurrentImages, sourceFingerprint } from './image-list.ts';

const PORT = 8080;
const NOTES_PORT = 8082;
const POLL_INTERVAL_MS = 100;
/** A busy host needs about half of this time. */
const TIMEOUT_MS = 120_000;
/**
 * The port on localhost is forwarded to the lab about a second after the lab hosts serve it, unless another program is
 * using it.
 */
const PORT_TIMEOUT_MS = 5_000;
const COMPOSE_FILE = 'examples/slip-poule/compose.yaml';
const NOTES_FILE = 'examples/slip-poule/notes.yaml';

/** The fields of `GET /nodes` and `GET /tasks` that the demo uses. */
interface ApiNode {
  readonly ID: string;
  readonly Description: { readonly Hostname: string };
  readonly Status: { readonly Addr: string };
}
interface ApiTask {
  readonly NodeID?: string;
}

const socket = (process.env.DOCKER_HOST ?? '').replace(/^unix:\/\//, '');
const nodes = await callApi(socket, '/nodes');
// Skip the demo if the lab was started without a swarm.
if (nodes.ok) {
  await step('images', loadImages);
  const btrfs = await checkBtrfs();
  const notesObstacle = btrfs.state === 'ok' ? undefined : `To get it: ${btrfs.fix}`;
  // Both stacks start at the same time, so that the notes add little to the wait.
  const notesSubmission = notesObstacle === undefined ? submitNotes() : undefined;
  deploy();
  await notesSubmission;
  process.stdout.write(await step('page', () => buildInstructions(nodes.body as readonly ApiNode[], notesObstacle)));
}

function submitNotes() {
  return promisify(execFile)(process.execPath, ['dist/ruche.mjs', 'deploy', '--yes', '--detach', '-f', NOTES_FILE]);
}

/** Prints the name of a step and how long it took. */
async function step<T>(description: string, work: () => Promise<T>): Promise<T> {
  const startedAt = performance.now();
  process.stderr.write(`demo: ${description} …`);
  try {
    return await work();
  } finally {
    process.stderr.write(` ${((performance.now() - startedAt) / 1000).toFixed(1)} s\n`);
  }
}

/** Loads the demo images unless they are cached from a previous run. */
async function loadImages(): Promise<void> {
  const stamp = sourceFingerprint();
  const images = await callApi(socket, '/images/json');
  if (images.ok && hasCurrentImages(images.body as readonly ApiImage[], stamp)) return;
  // Import lazily, because loading the image packer takes most of a second.
  const { demoImages } = await import('./images.ts');
  await uploadTo(socket, '/images/load?quiet=1', demoImages(stamp));
}

/** Runs the command that a user would run, with its output. */
function deploy(): void {
  process.stderr.write(`demo: ruche deploy -f ${COMPOSE_FILE}\n\n`);
  const args = ['dist/ruche.mjs', 'deploy', '--yes', '--timeout', `${TIMEOUT_MS}ms`, '-f', COMPOSE_FILE];
  // `ruche lab up` holds back the standard output until this script ends, so progress goes to the standard error.
  const { status, error } = spawnSync(process.execPath, args, { stdio: ['ignore', process.stderr, 'inherit'] });
  if (error !== undefined) throw error;
  process.stderr.write('\n');
  if (status === 0) return;
  process.stderr.write('The demo failed to start. If the cached images are corrupt, remove /var/cache/ruche-lab.\n');
  process.exit(1);
}

async function listTasks(service: string): Promise<readonly ApiTask[]> {
  const response = await callApi(
    socket,
    `/tasks?filters=${encodeURIComponent(JSON.stringify({ service: [service] }))}`,
  );
  return response.ok ? (response.body as readonly ApiTask[]) : [];
}

/** @param notesObstacle What to do about the missing btrfs, if the notes could not start. */
async function buildInstructions(apiNodes: readonly ApiNode[], notesObstacle: string | undefined): Promise<string> {
  const hosts = apiNodes
    .map(({ ID, Status, Description }) => ({ id: ID, address: Status.Addr, name: Description.Hostname }))
    .sort((a, b) => a.address.localeCompare(b.address, 'en', { numeric: true }));
  const [first, last] = [hosts[0], hosts.at(-1)];
  const [url, notesUrl] = await Promise.all([
    waitForPage(first?.address, PORT),
    notesObstacle === undefined ? waitForPage(first?.address, NOTES_PORT) : undefined,
  ]);
  const aboutNotes =
    notesUrl === undefined
      ? [`The part of the demo with data is left out, because it needs btrfs. ${notesObstacle}`]
      : ['Write a note here, kill its server in the dashboard, and see the note again:', '', `  ${notesUrl}`];
  // Suggest killing a host that does not run poule, so that the page stays available.
  const pouleNodeIds = (await listTasks('demo_poule')).map(({ NodeID }) => NodeID);
  const victim = hosts.slice(1).findLast(({ id }) => !pouleNodeIds.includes(id)) ?? last;
  const steps = [
    [`SLIP=v0.0.2 ruche deploy -f ${COMPOSE_FILE}`, 'roll out a new version, one task at a time'],
    [`SLIP=v0.0.3 ruche deploy -f ${COMPOSE_FILE}`, 'deploy an unhealthy version and watch it roll back'],
    ['ruche stack history demo', 'show who deployed what, and how it ended'],
    ['ruche scale demo_slip=6', 'scale out and watch more replicas respond'],
    [`ruche lab kill ${victim?.name}`, 'power off a host (ruche lab start restarts it)'],
  ];
  return [
    'The demo is running.',
    ...aboutNotes,
    '',
    'On this page, poule calls slip and shows which replica responds:',
    '',
    `  ${url}`,
    '',
    `Port ${PORT} is published on every host (${first?.address} to ${last?.address}). Try these commands while you watch the page:`,
    '',
    ...steps.map(([command = '', description]) => `  ${command.padEnd(63)}${description}`),
    '',
    '',
  ].join('\n');
}

/** Waits until a host serves a port. Returns its URL on 127.0.0.1 if that leads to the same page, and else on the host. */
async function waitForPage(address: string | undefined, port: number): Promise<string> {
  const [hostUrl, localUrl] = [`http://${address}:${port}`, `http://127.0.0.1:${port}`];
  const page = await waitFor(hostUrl, () => fetchPage(hostUrl));
  const localPage = await waitFor(localUrl, () => fetchPage(localUrl), PORT_TIMEOUT_MS).catch(() => undefined);
  return localPage === page ? localUrl : hostUrl;
}

async function fetchPage(url: string): Promise<string> {
  return (await fetch(url, { signal: AbortSignal.timeout(PORT_TIMEOUT_MS) })).text();
}

/** Polls until `probe` returns a value. On timeout, the last probe error becomes the cause. */
async function waitFor<T>(description: string, probe: () => Promise<T | false>, timeoutMs = TIMEOUT_MS): Promise<T> {
  const deadline = performance.now() + timeoutMs;
  let cause: unknown;
  do {
    try {
      const found = await probe();
      if (found !== false) return found;
    } catch (error) {
      cause = error;
    }
    await delay(POLL_INTERVAL_MS);
  } while (performance.now() < deadline);
  throw new Error(`timed out after ${timeoutMs / 1000} s waiting for ${description}`, { cause });
}
