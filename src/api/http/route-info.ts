import type { WritableTable } from '../../store/index.ts';

/** The type of object that a route operates on. Every stored kind is a resource, so a new kind needs no entry here. */
export type Resource =
  | WritableTable
  | 'container'
  | 'image'
  | 'plugin'
  | 'registry'
  /** A snapshot in the backup repository. */
  | 'snapshot'
  | 'event'
  | 'audit'
  | 'history'
  /** The caller's own login. */
  | 'session'
  /** The node and its engine as a whole: ping, version, info and disk usage. */
  | 'system'
  /** The request matches no endpoint. */
  | 'unknown';

/** What a route does to its resource. Two routes share a verb if the same permission should cover both. */
export type Verb =
  | 'list'
  | 'read'
  | 'logs'
  | 'create'
  | 'update'
  | 'delete'
  /** Runs or attaches to a process in a container, or accesses the container's files. */
  | 'exec'
  /** Releases confidential content: the files of an image, a backup, the join tokens or the unlock key. */
  | 'export'
  /** Builds an image. BuildKit sessions are tunnels whose content the daemon cannot inspect. */
  | 'build'
  /** The request matches no endpoint. Its handler changes nothing and returns no data. */
  | 'unknown';

/** The description of a route. Middleware sees only this, so it cannot call a handler directly. */
export interface RouteInfo {
  readonly method: string;
  /** The path pattern, without the version prefix. */
  readonly path: string;
  readonly resource: Resource;
  readonly verb: Verb;
  /** An `unbounded` route has no deadline and no latency metric. It is canceled when the API stops. */
  readonly deadline?: 'unbounded';
}
