import { type Clock, type Random, sleep, wallTime, withTimeout } from '../../../src/base/index.ts';
import {
  createLeaderJobs,
  type LeaderIo,
  type LeaderJob,
  type TaskUsage,
  type VolumeIo,
} from '../../../src/control/index.ts';
import { digestOfReference, type NodeExamination, type NodeQuery, type TaskQuery } from '../../../src/model/index.ts';
import { withProbability } from '../virtual/index.ts';

/** The parts of a simulated manager that its jobs can use. */
export interface JobEnvironment {
  readonly nodeId: string;
  readonly clock: Clock;
  readonly random: Random;
}

const CERTIFICATE_VALIDITY_MS = 3_600_000;
const ORDER_TIMEOUT_MS = 180_000;
const REGISTRY_TIMEOUT_MS = 3_000;
const EXAMINATION_TIMEOUT_MS = 8_000;
const MAX_LATENCY_MS = 2_000;
const FAILURE_PROBABILITY = 0.2;
const HANG_PROBABILITY = 0.1;
/** A new release responds with errors this often, so that its verdict takes several rounds. */
const SITE_ERROR_PROBABILITY = 0.4;

/** Creates the leader's jobs with I/O that uses `simulatedCall`. */
export function simulatedJobs(
  environment: JobEnvironment,
  volumes: VolumeIo,
  waitForNetworks: LeaderIo['waitForNetworks'],
  replacements: Partial<LeaderIo> = {},
): readonly LeaderJob[] {
  const issued = (host: string, validityMs: number) => {
    const expiresAt = wallTime(environment.clock) + validityMs;
    return { certificate: `${host} until ${expiresAt}`, privateKey: 'key', expiresAt };
  };
  // Local cryptography takes no time, and it cannot fail.
  const certificates: LeaderIo['certificates'] = {
    createCa: async () => ({ certificate: `CA of ${environment.nodeId}`, privateKey: 'key' }),
    issue: async (_ca, host, validityMs) => issued(host, validityMs),
    createAccountKey: async () => ({ privateKey: 'key', thumbprint: `account of ${environment.nodeId}` }),
    order: ({ host }, signal) =>
      withTimeout(environment.clock, { what: `ordering ${host}`, timeoutMs: ORDER_TIMEOUT_MS, signal }, (inner) =>
        simulatedCall(environment, inner, () => issued(host, CERTIFICATE_VALIDITY_MS)),
      ),
    renewalWindow: (_query, signal) =>
      simulatedCall(environment, signal, () => ({ start: 0, end: wallTime(environment.clock) })),
    readSecret: async (_data, host) => issued(host, CERTIFICATE_VALIDITY_MS),
  };
  const movedTag = (reference: string) => {
    const Digest =
      digestOfReference(reference) ?? `sha256:${Buffer.from(environment.random.bytes(32)).toString('hex')}`;
    return { Source: 'registry', Digest } as const;
  };
  const images: LeaderIo['images'] = {
    resolve: ({ reference }, signal) =>
      withTimeout(
        environment.clock,
        { what: `resolving ${reference}`, timeoutMs: REGISTRY_TIMEOUT_MS, signal },
        (inner) => simulatedCall(environment, inner, () => movedTag(reference)),
      ),
  };
  const io: LeaderIo = {
    certificates,
    images,
    volumes,
    waitForNetworks,
    runCredentialHelper: (helper, _registry, signal) =>
      simulatedCall(environment, signal, () => ({ RegistryAuth: helper })),
    readLogTail: ({ ID }, _count, signal) => simulatedCall(environment, signal, () => [`log of ${ID}`]),
    examineNode: (_nodeId, query, signal) =>
      simulatedCall(environment, signal, () =>
        simulatedExamination(query, withProbability(environment.random, SITE_ERROR_PROBABILITY) ? 500 : 200),
      ),
    readUsage: (nodes, signal) =>
      simulatedCall(environment, signal, () => new Map(nodes.map((node) => [node, simulatedUsage(environment)]))),
    ...replacements,
  };
  // The real reader leaves out a silent node, and a scripted clone must not end at random.
  const withoutSamples = createLeaderJobs({ ...io, readUsage: async () => new Map() });
  // The timeout of a preparation must allow for a download, so it relies on that of the real examination.
  const withDeadline = createLeaderJobs({
    ...io,
    examineNode: (nodeId, query, signal) =>
      withTimeout(environment.clock, { what: 'the examination', timeoutMs: EXAMINATION_TIMEOUT_MS, signal }, (inner) =>
        io.examineNode(nodeId, query, inner),
      ),
  });
  const variants = [
    ...withoutSamples.filter(({ name }) => name === 'clone-admission'),
    ...withDeadline.filter(({ name }) => name === 'preparation'),
  ];
  return createLeaderJobs(io).map((job) => variants.find(({ name }) => name === job.name) ?? job);
}

/** Every task responds with `status`, and no site has visitors. For the order of an update, half of the tasks do not listen. */
export function simulatedExamination({ tasks }: NodeQuery, status = 200): NodeExamination {
  const examine = ({ taskId, requests, publishedPorts }: TaskQuery) => ({
    hasHealthCheck: false,
    isListening: true,
    isSilent: taskId.charCodeAt(0) % 2 === 0,
    openPorts: publishedPorts,
    singleAddressPorts: [],
    responses: requests.map(() => status),
  });
  return { tasks: tasks.map(examine), traffic: [] };
}

/** The memory limit of an autoscaled service. */
export const AUTOSCALED_MEMORY_BYTES = 2 ** 26;
const LOAD_PHASE_MS = 45_000;

/** All tasks are alternately busy and idle. */
function simulatedUsage({ clock }: JobEnvironment): TaskUsage {
  const isBusy = Math.floor(wallTime(clock) / LOAD_PHASE_MS) % 2 === 0;
  return { get: () => ({ cpu: 0, memory: isBusy ? AUTOSCALED_MEMORY_BYTES : 0 }) };
}

/** Simulates a call to an outside server, which takes time, and sometimes fails or hangs until `signal` aborts. */
export async function simulatedCall<Result>(
  { clock, random }: JobEnvironment,
  signal: AbortSignal,
  respond: () => Result,
): Promise<Result> {
  const hangs = withProbability(random, HANG_PROBABILITY);
  do await sleep(clock, 1 + random.below(MAX_LATENCY_MS), signal);
  while (hangs && !signal.aborted);
  signal.throwIfAborted();
  if (withProbability(random, FAILURE_PROBABILITY)) throw new Error('the simulated server failed');
  return respond();
}
