import { setTimeout as sleep } from 'node:timers/promises';
import { type DaemonAddress, demultiplex, fetchApi, upgradeApi } from '../client/index.ts';
import { isTerminal, type Node, type Secret, type SecretSpec, type Service, type Task } from '../model/index.ts';
import { migrateError } from './errors.ts';
import { hostnameOf, READER_LABEL } from './inventory.ts';

const READER_NAME = 'ruche-migrate-secrets';
/** The reader exits by itself after this time, in case the export is killed. */
const READER_LIFETIME_SECONDS = 3_600;
/** This includes the time to pull the image. */
const START_TIMEOUT_MS = 180_000;
const POLL_MS = 250;

export interface SecretReading {
  readonly manager: DaemonAddress;
  /** The Docker Engine of the node that runs the temporary service. */
  readonly via: DaemonAddress;
  /** An image that has `sleep` and `cat`. */
  readonly image: string;
  readonly signal: AbortSignal;
  readonly progress: (line: string) => void;
}

/** A task gets the output of a driver or template instead of the stored value. */
export function isReadable({ Driver, Templating }: SecretSpec): boolean {
  return !Driver?.Name && !Templating?.Name;
}

/**
 * Returns the specs of a Swarm's secrets, with the data of each readable one. A temporary service mounts them, and `exec` reads
 * them, so they reach no log and no disk. The service is removed afterward, also after a failure or an abort.
 */
export async function readSecrets(reading: SecretReading): Promise<SecretSpec[]> {
  const { manager, via, image, signal, progress } = reading;
  const secrets = await fetchApi<Secret[]>(manager, '/secrets');
  const { Swarm } = await fetchApi<{ Swarm: { NodeID: string } }>(via, '/info');
  const node = (await fetchApi<Node[]>(manager, '/nodes')).find(({ ID }) => ID === Swarm.NodeID);
  if (node?.Spec.Availability !== 'active') throw migrateError('secret-reader-node-unsuitable');
  const Secrets = secrets
    .filter(({ Spec }) => isReadable(Spec))
    .map(({ ID, Spec }) => ({
      SecretID: ID,
      SecretName: Spec.Name,
      File: { Name: ID, UID: '0', GID: '0', Mode: 0o400 },
    }));
  const TaskTemplate = {
    ContainerSpec: {
      Image: image,
      Command: ['sleep', String(READER_LIFETIME_SECONDS)],
      User: '0',
      StopSignal: 'SIGKILL',
      Healthcheck: { Test: ['NONE'] },
      Secrets,
    },
    RestartPolicy: { Condition: 'none' },
    Placement: { Constraints: [`node.id==${node.ID}`] },
  };
  await removeReaders(manager);
  try {
    progress(`Starting the service ${READER_NAME} on ${hostnameOf(node)}`);
    const body = { Name: READER_NAME, Labels: { [READER_LABEL]: '' }, TaskTemplate };
    const container = await waitForContainer(
      reading,
      (await fetchApi<Service>(manager, '/services/create', { body })).ID,
    );
    const specs: SecretSpec[] = [];
    for (const { ID, Spec } of secrets) {
      signal.throwIfAborted();
      if (isReadable(Spec)) progress(`Reading the secret ${Spec.Name}`);
      specs.push(isReadable(Spec) ? { ...Spec, Data: await readMounted(via, container, ID) } : Spec);
    }
    return specs;
  } finally {
    await removeReaders(manager);
  }
}

async function removeReaders(manager: DaemonAddress): Promise<void> {
  try {
    for (const { ID } of await fetchApi<Service[]>(manager, `/services?${filter('label', READER_LABEL)}`))
      await fetchApi(manager, `/services/${ID}`, { method: 'DELETE' });
  } catch (cause) {
    throw migrateError('secret-reader-not-removed', { cause, service: READER_NAME });
  }
}

async function waitForContainer({ manager, signal }: SecretReading, serviceId: string): Promise<string> {
  for (const deadline = Date.now() + START_TIMEOUT_MS; ; await sleep(POLL_MS)) {
    signal.throwIfAborted();
    const [task] = await fetchApi<Task[]>(manager, `/tasks?${filter('service', serviceId)}`);
    const { State = 'new', Err, ContainerStatus } = task?.Status ?? {};
    if (State === 'running' && ContainerStatus !== undefined) return ContainerStatus.ContainerID;
    if (isTerminal(State) || Date.now() > deadline)
      throw migrateError('secret-reader-not-started', { reason: Err ?? State });
  }
}

/** Returns the content of a mounted secret in base64. */
async function readMounted(engine: DaemonAddress, container: string, secretId: string): Promise<string> {
  const body = { Cmd: ['cat', `/run/secrets/${secretId}`], AttachStdout: true };
  const { Id } = await fetchApi<{ Id: string }>(engine, `/containers/${container}/exec`, { body });
  const chunks = await Array.fromAsync(
    demultiplex(await upgradeApi(engine, `/exec/${Id}/start`), false),
    ({ bytes }) => bytes,
  );
  const { ExitCode, Running } = await fetchApi<{ ExitCode: number; Running: boolean }>(engine, `/exec/${Id}/json`);
  if (ExitCode !== 0 || Running || chunks.length === 0) throw migrateError('secret-read-failed', { status: ExitCode });
  return Buffer.concat(chunks).toString('base64');
}

function filter(name: string, value: string): URLSearchParams {
  return new URLSearchParams({ filters: JSON.stringify({ [name]: [value] }) });
}
