// What `npm start` runs on its lab: loads the images of examples/slip-poule, starts both services and says what to try.
import { setTimeout as delay } from 'node:timers/promises';
import { askApi, uploadTo } from '../../src/client/index.ts';
import { areAllAmong, type ShownImage, stampOfSources } from './image-list.ts';

const PORT = 8080;
const LOOK_MS = 100;
/** A machine that is busy with other things needs half of it. */
const TIMEOUT_MS = 120_000;
/** The machine's own port leads to the lab a second after those of the hosts, unless a program has it. */
const PORT_TIMEOUT_MS = 5_000;
const CONFLICT = 409;
/** Each replica of slip twice. */
const MOST_FAILURES = 6;

/** What matters here of `GET /nodes`, `GET /services` and `GET /tasks`. */
interface ShownNode {
  readonly ID: string;
  readonly Description: { readonly Hostname: string };
  readonly Status: { readonly Addr: string };
}
interface ShownService {
  readonly Spec: { readonly Name: string };
  readonly ServiceStatus: { readonly RunningTasks: number; readonly DesiredTasks: number };
}
interface ShownTask {
  readonly NodeID?: string;
  readonly Status: { readonly State: string; readonly Err?: string };
}

const socket = (process.env.DOCKER_HOST ?? '').replace(/^unix:\/\//, '');
const nodes = await askApi(socket, '/nodes');
// Who wants no swarm gets none of this either.
if (nodes.ok) {
  await step('images', loadImages);
  await step('slip', deploy);
  // What the API documents.
  process.stdout.write(await step('poule', () => guide(nodes.body as readonly ShownNode[])));
}

/** Says what is waited for, and how long it took. */
async function step<T>(what: string, work: () => Promise<T>): Promise<T> {
  const began = performance.now();
  process.stderr.write(`demo: ${what} …`);
  try {
    return await work();
  } finally {
    process.stderr.write(` ${((performance.now() - began) / 1000).toFixed(1)} s\n`);
  }
}

/** Unless they were kept since the last time. */
async function loadImages(): Promise<void> {
  const stamp = stampOfSources();
  const images = await askApi(socket, '/images/json');
  // What the API documents.
  if (images.ok && areAllAmong(images.body as readonly ShownImage[], stamp)) return;
  // Most of a second goes to loading what packs them.
  const { demoImages } = await import('./images.ts');
  await uploadTo(socket, '/images/load?quiet=1', demoImages(stamp));
}

/** As the commands in the example's README do, and in such a way that one sees roll-outs succeed and fail. */
async function deploy(): Promise<void> {
  await make('/networks/create', { Name: 'disco', Driver: 'overlay' });
  const Networks = [{ Target: 'disco' }];
  await make('/services/create', {
    Name: 'slip',
    TaskTemplate: { ContainerSpec: { Image: 'ippontrain/slip:v0.0.1' }, Networks },
    Mode: { Replicated: { Replicas: 3 } },
    UpdateConfig: { Parallelism: 1, Order: 'start-first', FailureAction: 'rollback' },
    RollbackConfig: { Parallelism: 1, Order: 'start-first' },
  });
  // Its first calls would fail, and be the first that one sees.
  const outcome = await until('slip runs', async () => (await isSlipRunning()) || failureOf('slip'));
  if (outcome !== true) {
    const hint = 'If the images that were kept are damaged, remove /var/cache/ruche-lab.';
    process.stderr.write(`\nslip does not start: ${outcome}\n${hint}\n`);
    process.exit(1);
  }
  await make('/services/create', {
    Name: 'poule',
    TaskTemplate: { ContainerSpec: { Image: 'ippontrain/poule:v0.0.1' }, Networks },
    EndpointSpec: { Ports: [{ TargetPort: PORT, PublishedPort: PORT }] },
  });
}

/** What is there already stays as it is. */
async function make(path: string, body: object): Promise<void> {
  const answer = await askApi(socket, path, { body });
  if (!answer.ok && answer.status !== CONFLICT) throw new Error(`${path}: ${answer.message}`);
}

async function isSlipRunning(): Promise<boolean> {
  const answer = await askApi(socket, '/services?status=true');
  // What the API documents.
  const services = answer.ok ? (answer.body as readonly ShownService[]) : [];
  const status = services.find(({ Spec }) => Spec.Name === 'slip')?.ServiceStatus;
  return status !== undefined && status.RunningTasks >= status.DesiredTasks;
}

/** Why the tasks of a service fail, if they do so again and again. */
async function failureOf(service: string): Promise<string | false> {
  const failed = (await tasksOf(service)).filter(({ Status }) => ['failed', 'rejected'].includes(Status.State));
  return failed.length >= MOST_FAILURES && (failed[0]?.Status.Err ?? 'its tasks fail');
}

async function tasksOf(service: string): Promise<readonly ShownTask[]> {
  const answer = await askApi(socket, `/tasks?filters=${encodeURIComponent(JSON.stringify({ service: [service] }))}`);
  // What the API documents.
  return answer.ok ? (answer.body as readonly ShownTask[]) : [];
}

async function guide(shown: readonly ShownNode[]): Promise<string> {
  const hosts = shown
    .map(({ ID, Status, Description }) => ({ id: ID, address: Status.Addr, name: Description.Hostname }))
    .sort((a, b) => a.address.localeCompare(b.address, 'en', { numeric: true }));
  const [first, last] = [hosts[0], hosts.at(-1)];
  const page = await until('poule shows its page', () => pageAt(first?.address));
  const here = await until('a page on the loopback', () => pageAt('127.0.0.1'), PORT_TIMEOUT_MS).catch(() => undefined);
  const address = here === page ? '127.0.0.1' : first?.address;
  // The page is to stay while one watches.
  const ofPage = (await tasksOf('poule')).map(({ NodeID }) => NodeID);
  const victim = hosts.slice(1).findLast(({ id }) => !ofPage.includes(id)) ?? last;
  const steps = [
    ['docker service scale slip=6', 'more of them answer more'],
    ['docker service update --image ippontrain/slip:v0.0.2 slip', 'a new version, one after the other'],
    ['docker service update --image ippontrain/slip:v0.0.3 slip', 'one that is ill: the old one comes back'],
    ['docker service ps slip', 'what became of each'],
    [`ruche lab kill ${victim?.name}`, 'a host loses its power; ruche lab start gives it back'],
  ];
  return [
    'poule calls slip on it, and shows who answers:',
    '',
    `  http://${address}:${PORT}`,
    '',
    `Port ${PORT} of all hosts leads there, ${first?.address} to ${last?.address}. Five things to try while you watch:`,
    '',
    ...steps.map(([command = '', what]) => `  ${command.padEnd(60)}${what}`),
    '',
    '',
  ].join('\n');
}

/** What is answered there to a browser. */
async function pageAt(address: string | undefined): Promise<string> {
  return (await fetch(`http://${address}:${PORT}/`, { signal: AbortSignal.timeout(PORT_TIMEOUT_MS) })).text();
}

/** Looks until there is something; the last look that failed says why there was nothing. */
async function until<T>(what: string, look: () => Promise<T | false>, timeoutMs = TIMEOUT_MS): Promise<T> {
  const deadline = performance.now() + timeoutMs;
  let cause: unknown;
  do {
    try {
      const found = await look();
      if (found !== false) return found;
    } catch (error) {
      cause = error;
    }
    await delay(LOOK_MS);
  } while (performance.now() < deadline);
  throw new Error(`${what}: not within ${timeoutMs / 1000} s`, { cause });
}
