// The demo that `npm start` runs on its lab. It loads the images of examples/slip-poule, deploys both services and
// prints commands to try.
import { setTimeout as delay } from 'node:timers/promises';
import { callApi, uploadTo } from '../../src/client/index.ts';
import { type ApiImage, hasCurrentImages, sourceFingerprint } from './image-list.ts';

const PORT = 8080;
const POLL_INTERVAL_MS = 100;
/** A busy host needs about half of this time. */
const TIMEOUT_MS = 120_000;
/**
 * The port on localhost is forwarded to the lab about a second after the lab hosts serve it, unless another program is
 * using it.
 */
const PORT_TIMEOUT_MS = 5_000;
const CONFLICT = 409;
/** Allows each replica of slip to fail twice. */
const MAX_FAILURES = 6;

/** The fields of `GET /nodes`, `GET /services` and `GET /tasks` that the demo uses. */
interface ApiNode {
  readonly ID: string;
  readonly Description: { readonly Hostname: string };
  readonly Status: { readonly Addr: string };
}
interface ApiService {
  readonly Spec: { readonly Name: string };
  readonly ServiceStatus: { readonly RunningTasks: number; readonly DesiredTasks: number };
}
interface ApiTask {
  readonly NodeID?: string;
  readonly Status: { readonly State: string; readonly Err?: string };
}

const socket = (process.env.DOCKER_HOST ?? '').replace(/^unix:\/\//, '');
const nodes = await callApi(socket, '/nodes');
// Skip the demo if the lab was started without a swarm.
if (nodes.ok) {
  await step('images', loadImages);
  await step('slip', deploy);
  process.stdout.write(await step('poule', () => buildInstructions(nodes.body as readonly ApiNode[])));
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

/**
 * Deploys the services as the example's README does, with an update config that demonstrates both successful updates
 * and rollbacks.
 */
async function deploy(): Promise<void> {
  await createIfMissing('/networks/create', { Name: 'disco', Driver: 'overlay' });
  const Networks = [{ Target: 'disco' }];
  await createIfMissing('/services/create', {
    Name: 'slip',
    TaskTemplate: { ContainerSpec: { Image: 'ippontrain/slip:v0.0.1' }, Networks },
    Mode: { Replicated: { Replicas: 3 } },
    UpdateConfig: { Parallelism: 1, Order: 'start-first', FailureAction: 'rollback' },
    RollbackConfig: { Parallelism: 1, Order: 'start-first' },
  });
  // Wait for slip before starting poule. Otherwise the first calls that the user sees would fail.
  const outcome = await waitFor('slip to start', async () => (await isSlipRunning()) || repeatedFailure('slip'));
  if (outcome !== true) {
    const hint = 'If the cached images are corrupt, remove /var/cache/ruche-lab.';
    process.stderr.write(`\nslip failed to start: ${outcome}\n${hint}\n`);
    process.exit(1);
  }
  await createIfMissing('/services/create', {
    Name: 'poule',
    TaskTemplate: { ContainerSpec: { Image: 'ippontrain/poule:v0.0.1' }, Networks },
    EndpointSpec: { Ports: [{ TargetPort: PORT, PublishedPort: PORT }] },
  });
}

/** Creates an object unless it already exists. */
async function createIfMissing(path: string, body: object): Promise<void> {
  const response = await callApi(socket, path, { body });
  if (!response.ok && response.status !== CONFLICT) throw new Error(`${path}: ${response.message}`);
}

async function isSlipRunning(): Promise<boolean> {
  const response = await callApi(socket, '/services?status=true');
  const services = response.ok ? (response.body as readonly ApiService[]) : [];
  const status = services.find(({ Spec }) => Spec.Name === 'slip')?.ServiceStatus;
  return status !== undefined && status.RunningTasks >= status.DesiredTasks;
}

/** Returns the task error if the service's tasks fail repeatedly, and false otherwise. */
async function repeatedFailure(service: string): Promise<string | false> {
  const failed = (await listTasks(service)).filter(({ Status }) => ['failed', 'rejected'].includes(Status.State));
  return failed.length >= MAX_FAILURES && (failed[0]?.Status.Err ?? 'its tasks keep failing');
}

async function listTasks(service: string): Promise<readonly ApiTask[]> {
  const response = await callApi(
    socket,
    `/tasks?filters=${encodeURIComponent(JSON.stringify({ service: [service] }))}`,
  );
  return response.ok ? (response.body as readonly ApiTask[]) : [];
}

async function buildInstructions(apiNodes: readonly ApiNode[]): Promise<string> {
  const hosts = apiNodes
    .map(({ ID, Status, Description }) => ({ id: ID, address: Status.Addr, name: Description.Hostname }))
    .sort((a, b) => a.address.localeCompare(b.address, 'en', { numeric: true }));
  const [first, last] = [hosts[0], hosts.at(-1)];
  const page = await waitFor('poule to serve its page', () => fetchPage(first?.address));
  const localPage = await waitFor('the page on localhost', () => fetchPage('127.0.0.1'), PORT_TIMEOUT_MS).catch(
    () => undefined,
  );
  const address = localPage === page ? '127.0.0.1' : first?.address;
  // Suggest killing a host that does not run poule, so that the page stays available.
  const pouleNodeIds = (await listTasks('poule')).map(({ NodeID }) => NodeID);
  const victim = hosts.slice(1).findLast(({ id }) => !pouleNodeIds.includes(id)) ?? last;
  const steps = [
    ['docker service scale slip=6', 'scale out and watch more replicas respond'],
    ['docker service update --image ippontrain/slip:v0.0.2 slip', 'roll out a new version, one task at a time'],
    ['docker service update --image ippontrain/slip:v0.0.3 slip', 'deploy an unhealthy version and watch it roll back'],
    ['docker service ps slip', 'show the task history'],
    [`ruche lab kill ${victim?.name}`, 'power off a host (ruche lab start restarts it)'],
  ];
  return [
    'The demo is running. poule calls slip and shows which replica responds:',
    '',
    `  http://${address}:${PORT}`,
    '',
    `Port ${PORT} is published on every host (${first?.address} to ${last?.address}). Try these commands while you watch the page:`,
    '',
    ...steps.map(([command = '', description]) => `  ${command.padEnd(60)}${description}`),
    '',
    '',
  ].join('\n');
}

/** Fetches the demo page from an address. */
async function fetchPage(address: string | undefined): Promise<string> {
  return (await fetch(`http://${address}:${PORT}/`, { signal: AbortSignal.timeout(PORT_TIMEOUT_MS) })).text();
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
