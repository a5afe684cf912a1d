/** The only ways in which a user touches a cluster: commands, and requests to a site. The simulator and a lab both provide them. */

export type User = 'admin' | 'operator' | 'viewer' | 'neighbor';

export interface Invocation {
  /** A command line of `ruche` or `docker`. Its words contain no spaces. */
  readonly line: string;
  readonly directory: string;
  readonly user: User;
  readonly variables: Readonly<Record<string, string>>;
  /** The client is killed after this time, as when a laptop loses its network. */
  readonly killAfterMs?: number | undefined;
}

export interface Outcome {
  readonly status: number | 'killed' | 'hangs';
  /** The standard output and error, in the order in which they were written. */
  readonly output: string;
}

/** A command that runs longer than this counts as hanging. */
export const COMMAND_LIMIT_MS = 600_000;

/** What the running code says about itself. */
export interface Release {
  readonly project: string;
  /** A number, followed by the way in which it is broken, as in `3-crash`. */
  readonly version: string;
  /** The value of the variable `MODE`. */
  readonly mode: string;
  /** The number in the secret. */
  readonly key: number;
}

/** The store adds this entry when it finds another server on its files. */
export const SECOND_WRITER = 0;
/** A broken migration adds this entry. A good one adds the negative number of its version. */
export const DAMAGE = -1_000_000;

export interface Page extends Release {
  /** The ledger of the store. The visitors' rows are positive. */
  readonly entries: readonly number[];
  /** The rows in the web service's own volume, if it has one. */
  readonly files: readonly number[] | undefined;
}

export interface Request {
  readonly host: string;
  readonly hasPassword: boolean;
  /** The row to write first. It is acknowledged if the response is a page. */
  readonly row?: number;
}

export type Response = Page | 'denied' | 'failed';

/** `busybox` is a shell script that keeps its ledger in a file. */
export type StoreKind = 'busybox' | 'postgres';

export interface Cluster {
  readonly store: StoreKind;
  readonly nodes: readonly string[];
  /** The time of day, in milliseconds. */
  now(): number;
  sleep(ms: number): Promise<void>;
  /** Makes `explorer:VERSION` available to the nodes. */
  addImage(version: string): Promise<void>;
  /** Creates the users other than `admin`, with roles in these stacks. */
  addUsers(stack: string, neighborStack: string): Promise<void>;
  run(invocation: Invocation): Promise<Outcome>;
  visit(request: Request): Promise<Response>;
  /** Reports whether an anonymous visitor can connect to a TCP port of the nodes. */
  isOpen(port: number): Promise<boolean>;
  /** Reads a document of the API as an administrator. */
  read<Body>(path: string): Promise<Body>;
  /** Cuts the power of a node, and resolves when it has returned. */
  outage(node: string, forMs: number): Promise<void>;
}

export function grantsOf(user: Exclude<User, 'admin'>, stack: string, neighborStack: string) {
  return [user === 'neighbor' ? { Role: 'operator', Stack: neighborStack } : { Role: user, Stack: stack }];
}
