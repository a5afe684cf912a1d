import { isDeepStrictEqual } from 'node:util';
import { apiCall } from '../../support/api-call.ts';
import { READY_LINE } from './container-actions.ts';
import type { ObjectKind } from './steps.ts';

interface TaskSpec {
  readonly ContainerSpec: { readonly Env?: readonly string[] };
  readonly ForceUpdate: number;
  readonly Networks?: ReadonlyArray<{ readonly Target: string }>;
}

interface Port {
  readonly TargetPort: number;
  readonly PublishedPort?: number;
  readonly Protocol: string;
  readonly PublishMode: string;
}

interface Service {
  readonly ID: string;
  readonly Spec: {
    readonly Name: string;
    readonly Mode: { readonly Replicated?: { readonly Replicas: number } };
    readonly TaskTemplate: TaskSpec;
    readonly EndpointSpec?: { readonly Mode?: string; readonly Ports?: readonly Port[] };
  };
  readonly Endpoint: {
    readonly Ports?: readonly Port[];
    readonly VirtualIPs?: ReadonlyArray<{ readonly NetworkID: string }>;
  };
  readonly UpdateStatus?: { readonly State: string };
}

export interface Task {
  readonly ID: string;
  readonly ServiceID: string;
  readonly Slot?: number;
  readonly Spec: TaskSpec;
  readonly DesiredState: string;
  readonly Status: {
    readonly State: string;
    readonly Err?: string;
    readonly ContainerStatus?: { readonly ContainerID: string };
  };
}

interface Network {
  readonly Id: string;
  readonly Name: string;
  readonly Driver: string;
  readonly Containers?: object | null;
}

interface Container {
  readonly Id: string;
  readonly Names: readonly string[];
  readonly State: string;
  readonly NetworkSettings: { readonly Networks: object };
}

export interface Listed {
  readonly id: string;
  readonly name: string;
  readonly object: unknown;
}

export const API_PREFIX = '/v1.41';

/** Lists objects. The result is empty if a filter names an object that no longer exists. */
export async function list<T>(socket: string, path: string, filters: object): Promise<readonly T[]> {
  const query = new URLSearchParams({ all: '1', filters: JSON.stringify(filters) });
  const { status, body } = await apiCall(socket, 'GET', `${API_PREFIX}${path}?${query}`);
  if (status === 200 || status === 404) return status === 200 ? (body as T[]) : [];
  throw new Error(`GET ${path} returned status ${status}: ${JSON.stringify(body)}`);
}

/** Tracks the objects of one seed on one server, and finds out whether the server is still working on them. */
export class Convergence {
  readonly #socket: string;
  readonly #prefix: string;
  /** The start times of each container's runs that have logged their output. */
  readonly #runs = new Map<string, string[]>();

  constructor(socket: string, prefix: string) {
    this.#socket = socket;
    this.#prefix = prefix;
  }

  /** Lists the seed's objects. Docker's name filter does not match swarm networks by prefix, so they use a label. */
  async objects(kind: ObjectKind): Promise<readonly Listed[]> {
    const path = kind === 'container' ? '/containers/json' : `/${kind}s`;
    const filters = kind === 'network' ? { label: [`seed=${this.#prefix}`] } : { name: [this.#prefix] };
    const objects = await list<Partial<Network & Container & Service>>(this.#socket, path, filters);
    return objects.map((object) => ({
      id: object.ID ?? object.Id ?? '',
      name: object.Spec?.Name ?? object.Name ?? object.Names?.[0] ?? '',
      object,
    }));
  }

  /** Describes what the server still has to do for one of `objects`, or returns `undefined` if they have converged. */
  async pendingWork(kind: ObjectKind, objects: readonly Listed[]): Promise<string | undefined> {
    for (const { id, name, object } of objects) {
      if (kind === 'network' && (object as Network).Driver === '') return `allocate ${name}`;
      if (kind === 'service') {
        const work = await this.#serviceWork(object as Service);
        if (work !== undefined) return `${work} ${name}`;
      }
      if (kind !== 'container' || (object as Container).State !== 'running') continue;
      if (!(await this.#hasLogged(id))) return `log the output of ${name}`;
    }
    return kind === 'container' ? await this.#networkWork(objects.map(({ object }) => object as Container)) : undefined;
  }

  async #serviceWork(service: Service): Promise<string | undefined> {
    if (!isAllocated(service)) return 'allocate the endpoint of';
    if (/^(updating|rollback_started)$/.test(service.UpdateStatus?.State ?? '')) return 'update';
    if (service.Spec.Mode.Replicated?.Replicas === 0) return undefined;
    const tasks = await list<Task>(this.#socket, '/tasks', { service: [service.ID] });
    const states = tasks.map(({ Status }) => `${Status.State} ${Status.Err ?? ''}`.trim());
    return hasConverged(service, tasks) ? undefined : `settle the tasks (${states.join(', ')}) of`;
  }

  /** Both servers attach and detach containers in the background, partly after the call has returned. */
  async #networkWork(containers: readonly Container[]): Promise<string | undefined> {
    const networks = await this.objects('network');
    if (networks.length === 0) return undefined;
    const attachments = await list<Task>(this.#socket, '/tasks', { runtime: ['attachment'] });
    for (const { id, name } of networks) {
      const members = containers.filter(
        ({ State, NetworkSettings }) => /^(running|paused)$/.test(State) && name in NetworkSettings.Networks,
      );
      const { body } = await apiCall(this.#socket, 'GET', `${API_PREFIX}/networks/${id}`);
      const listed = Object.keys((body as Network).Containers ?? {});
      const balancer = (body as Network).Driver === 'bridge' ? [] : [`lb-${name}`];
      const expected = members.length === 0 ? [] : [...balancer, ...members.map(({ Id }) => Id)];
      if (!isDeepStrictEqual(listed.sort(), expected.sort())) return `list ${expected} instead of ${listed} in ${name}`;
      const attached = attachments.filter(({ Spec }) => Spec.Networks?.some(({ Target }) => Target === id));
      const standalone = members.filter(({ Names }) => !Names[0]?.includes('.'));
      if (attached.length > standalone.length) return `remove the unused attachments to ${name}`;
    }
    return undefined;
  }

  /** Each run of a container logs `READY_LINE` once. */
  async #hasLogged(id: string): Promise<boolean> {
    const get = async (path: string) =>
      (await apiCall(this.#socket, 'GET', `${API_PREFIX}/containers/${id}/${path}`)).body;
    const startedAt = ((await get('json')) as { State?: { StartedAt: string } }).State?.StartedAt ?? '';
    const runs = this.#runs.get(id) ?? [];
    if (runs.includes(startedAt)) return true;
    if (String(await get('logs?stdout=1')).split(READY_LINE).length - 1 <= runs.length) return false;
    this.#runs.set(id, [...runs, startedAt]);
    return true;
  }
}

function isAllocated({ Spec, Endpoint }: Service): boolean {
  const { Mode = 'vip', Ports = [] } = Spec.EndpointSpec ?? {};
  const actual = Endpoint.Ports ?? [];
  const isPublished = (port: Port) => actual.some((other) => isDeepStrictEqual(other, { ...other, ...port }));
  const networks = Mode === 'vip' ? (Spec.TaskTemplate.Networks ?? []).map(({ Target }) => Target) : [];
  const addressed = (Endpoint.VirtualIPs ?? []).map(({ NetworkID }) => NetworkID);
  const ingressCount = Ports.some(({ PublishMode }) => PublishMode === 'ingress') ? 1 : 0;
  return (
    actual.length === Ports.length &&
    Ports.every(isPublished) &&
    networks.every((id) => addressed.includes(id)) &&
    addressed.length === new Set(networks).size + ingressCount
  );
}

function hasConverged({ Spec }: Service, tasks: readonly Task[]): boolean {
  const { ContainerSpec, ForceUpdate } = Spec.TaskTemplate;
  const isCurrent = (task: Task) =>
    task.DesiredState === 'running' &&
    task.Spec.ForceUpdate === ForceUpdate &&
    isDeepStrictEqual(task.Spec.ContainerSpec.Env, ContainerSpec.Env) &&
    (task.Status.State === 'running' || (task.Status.State === 'pending' && task.Status.Err !== undefined));
  const active = tasks.filter(({ DesiredState, Status }) => DesiredState !== 'shutdown' || Status.State !== 'shutdown');
  return active.length === (Spec.Mode.Replicated?.Replicas ?? 1) && active.every(isCurrent);
}
