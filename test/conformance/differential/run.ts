import { type ApiResponse, apiCall } from '../../support/api-call.ts';
import { run, waitFor } from '../../support/command.ts';
import { API_PREFIX, Convergence, list, type Task } from './convergence.ts';
import { Normalizer } from './normalize.ts';
import { merge } from './scenario.ts';
import {
  type ApiStep,
  type CliStep,
  describeStep,
  inspectPath,
  isRead,
  type ObjectKind,
  type Outcome,
  queryEntries,
  type ReferenceField,
  referencePattern,
  type Sequence,
  type Step,
} from './steps.ts';

/** Generous, because several seeds share each server and other tests share the host. */
const CONVERGENCE_TIMEOUT_MS = 90_000;
/** The value of a reference to an object that does not exist. */
const MISSING_ID = 'nosuchobject';

interface Inspected {
  readonly ID?: string;
  readonly Id?: string;
  readonly Version?: { readonly Index: number };
  readonly Spec?: unknown;
}

/** A Docker Engine or a Ruche daemon that is the only manager of a swarm. Several seeds can run on it concurrently. */
export class Server {
  readonly #socket: string;
  /** Docker rejects a prune while another one runs. */
  #lastPrune: Promise<unknown> = Promise.resolve();

  constructor(socket: string) {
    this.#socket = socket;
  }

  /** Runs a sequence, removes its objects, and returns the normalized outcome of each step. */
  async run({ prefix, steps }: Sequence): Promise<readonly Outcome[]> {
    const normalizer = new Normalizer(prefix);
    const convergence = new Convergence(this.#socket, prefix);
    const outcomes: Outcome[] = [];
    try {
      for (const step of steps) {
        const resolved = await this.#resolve(step);
        const outcome = await (resolved.kind === 'cli' ? this.#cli(resolved) : this.#api(resolved));
        if (!isRead(step)) await this.#converge(step, convergence, normalizer);
        if (step.kind === 'api' && step.undo !== undefined) await this.#call('DELETE', step.undo);
        outcomes.push(normalizer.normalize(step, outcome));
      }
    } finally {
      await this.#removeObjects(convergence);
    }
    return outcomes;
  }

  #call(method: string, path: string, body?: unknown): Promise<ApiResponse> {
    return apiCall(this.#socket, method, `${API_PREFIX}${path}`, body);
  }

  async #inspect(path: string): Promise<Inspected | undefined> {
    const { status, body } = await this.#call('GET', path);
    return status === 200 ? (body as Inspected) : undefined;
  }

  async #resolve(step: Step): Promise<Step> {
    let text = JSON.stringify(step);
    for (const [match, field, kind, name = ''] of [...text.matchAll(referencePattern)])
      text = text.replace(match, (await this.#lookUp(field as ReferenceField, kind as ObjectKind, name)) ?? MISSING_ID);
    return JSON.parse(text);
  }

  async #lookUp(field: ReferenceField, kind: ObjectKind, name: string): Promise<string | undefined> {
    const object = await this.#inspect(inspectPath(kind, name));
    if (field === 'version') return String(object?.Version?.Index ?? 1);
    const id = object?.ID ?? object?.Id;
    if (id === undefined || field === 'id') return id;
    if (field === 'short-id') return id.slice(0, 12);
    const tasks = await list<Task>(this.#socket, '/tasks', { service: [id], 'desired-state': ['running'] });
    const task = tasks.find(({ Slot = 1 }) => Slot === 1);
    return field === 'task' ? task?.ID : task?.Status.ContainerStatus?.ContainerID;
  }

  async #api(step: ApiStep): Promise<Outcome> {
    const current = step.mergeInto === undefined ? undefined : await this.#inspect(step.mergeInto);
    const query = new URLSearchParams(queryEntries(step));
    const send = () => this.#call(step.method, `${step.path}?${query}`, merge(current?.Spec, step.body));
    if (step.path.endsWith('/logs')) {
      const { status, body, bytes } = await send();
      return { status, body: status === 200 ? bytes : body };
    }
    if (!step.path.endsWith('/prune')) return await send();
    const response = this.#lastPrune.then(send, send);
    this.#lastPrune = response;
    return await response;
  }

  async #cli({ args }: CliStep): Promise<Outcome> {
    const env = { DOCKER_HOST: `unix://${this.#socket}`, DOCKER_CONTEXT: '', DOCKER_API_VERSION: '1.41' };
    const { status, stdout, stderr } = await run('docker', args, { env, timeoutMs: CONVERGENCE_TIMEOUT_MS });
    return { status, body: { stdout, stderr } };
  }

  /** Waits for the effects of a step, and records the names of the objects that now exist. */
  async #converge(step: Step, convergence: Convergence, normalizer: Normalizer): Promise<void> {
    // An object that is removed right after its step may never converge.
    const isTemporary = step.kind === 'api' && step.undo !== undefined;
    for (const kind of affectedKinds(step)) {
      let work: string | undefined;
      const hasConverged = async () => {
        const objects = await convergence.objects(kind);
        for (const { id, name } of objects) normalizer.addName(id, name);
        work = isTemporary ? undefined : await convergence.pendingWork(kind, objects);
        return work === undefined;
      };
      await waitFor('the objects converge', hasConverged, CONVERGENCE_TIMEOUT_MS).catch((cause: unknown) => {
        throw new Error(`the server did not ${work ?? 'respond'} after ${describeStep(step)}`, { cause });
      });
    }
  }

  async #removeObjects(convergence: Convergence): Promise<void> {
    for (const kind of ['service', 'container', 'secret', 'config', 'network'] as const) {
      const isRemoved = async () => {
        const objects = await convergence.objects(kind);
        // The server removes the containers of tasks itself. Only their names have dots.
        for (const { id } of objects.filter(({ name }) => !name.includes('.')))
          await this.#call('DELETE', `/${kind}s/${id}?force=1`);
        return objects.length === 0;
      };
      await waitFor(`every ${kind} of the seed is removed`, isRemoved, CONVERGENCE_TIMEOUT_MS);
    }
  }
}

/** Returns the kinds of objects that a step can create or change, in the order in which they converge. */
function affectedKinds(step: Step): readonly ObjectKind[] {
  const noun = step.kind === 'cli' ? step.args[0] : /^\/(\w+)s\//.exec(step.path)?.[1];
  if (noun === 'run' || describeStep(step).includes('connect')) return ['container'];
  return noun === 'service' && /-app\d/.test(describeStep(step)) ? ['service', 'container'] : [noun as ObjectKind];
}
