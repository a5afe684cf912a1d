export type ObjectKind = 'service' | 'network' | 'secret' | 'config' | 'container';

export type Filters = Readonly<Record<string, readonly string[]>>;

interface StepBase {
  /** Names a deliberately unusual request, so that a class of differences can refer to exactly that request. */
  readonly note?: string;
}

export interface ApiStep extends StepBase {
  readonly kind: 'api';
  readonly method: 'GET' | 'POST' | 'DELETE';
  readonly path: string;
  /** An object is sent as JSON, like `filters`. */
  readonly query?: Readonly<Record<string, string | Filters>>;
  readonly body?: unknown;
  /** The path of an object. `body` is merged into the object's current spec, as a client does for an update. */
  readonly mergeInto?: string;
  /** A path that is deleted after the step, so that later steps do not depend on whether this one succeeded. */
  readonly undo?: string;
}

export interface CliStep extends StepBase {
  readonly kind: 'cli';
  readonly args: readonly string[];
  readonly isRead: boolean;
}

/** One call. Its strings can contain references, which each server resolves to its own IDs and versions. */
export type Step = ApiStep | CliStep;

/** The calls of one seed. The names of its objects start with `prefix`, so that seeds can share a server. */
export interface Sequence {
  readonly seed: number;
  readonly prefix: string;
  readonly steps: readonly Step[];
}

/** The result of a step. For a CLI call, `status` is the exit status, and `body` has the output. */
export interface Outcome {
  readonly status: number;
  readonly body: unknown;
}

/** `task` is the ID of a service's running task in slot 1, and `task-container` is the ID of that task's container. */
export type ReferenceField = 'id' | 'short-id' | 'version' | 'task' | 'task-container';

export const reference = (field: ReferenceField, kind: ObjectKind, name: string): string =>
  `{${field} of ${kind} ${name}}`;

export const referencePattern = /\{([a-z-]+) of ([a-z]+) ([\w.-]+)\}/g;

export const inspectPath = (kind: ObjectKind, name: string): string =>
  kind === 'container' ? `/containers/${name}/json` : `/${kind}s/${name}`;

export const isRead = (step: Step): boolean => (step.kind === 'cli' ? step.isRead : step.method === 'GET');

export const hasSucceeded = (step: Step, { status }: Outcome): boolean =>
  step.kind === 'cli' ? status === 0 : status < 300;

export const queryEntries = ({ query = {} }: ApiStep): [string, string][] =>
  Object.entries(query).map(([key, value]) => [key, typeof value === 'string' ? value : JSON.stringify(value)]);

/** Returns a step as one line, such as `GET /services?status=true` or `docker service ls`. */
export function describeStep(step: Step): string {
  if (step.kind === 'cli') return `docker ${step.args.join(' ')}`;
  const query = queryEntries(step).map(([key, value]) => `${key}=${value}`);
  const target = query.length === 0 ? step.path : `${step.path}?${query.join('&')}`;
  if (step.body === undefined) return `${step.method} ${target}`;
  return `${step.method} ${target} ${step.mergeInto === undefined ? '' : 'current spec + '}${JSON.stringify(step.body)}`;
}
