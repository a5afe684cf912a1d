// While two versions of a service run, a page of one can name a script that only that version has. A request for an asset
// that gets status 404 is therefore repeated on the other version. See docs/design/ingress.md#releases-without-failed-requests.
//
// HAProxy's own retry selects another server, and not another version. Such a request therefore passes through a backend
// that retries, and then through the private frontend, which sees each attempt as a request of its own. A table carries
// the version to try from the first attempt to the second.
import type { Instant } from '../base/index.ts';
import { LAST_TASK_ASSETS_MS, type ServiceId } from '../model/index.ts';
import { compressionOptions, privateBackendLines } from './compression.ts';
import { type ProxyPlan, type Server, serversOfBackend } from './plan.ts';

/**
 * The daemon changes this map at runtime. It has these keys for each service that runs several versions:
 *
 * | Key | Value |
 * |---|---|
 * | `BACKEND` | Anything |
 * | `TASK` | The version to try after a 404 of this task |
 * | `BACKEND/VERSION/BUCKET` | A task of that version |
 */
export const VERSIONS_MAP = 'versions.map';

/** The repeated requests are spread over this many tasks of a version. */
const BUCKETS = 4;

const SOCKET = 'unix@sockets/assets';
/** Identifies the two attempts of a request. The public frontend replaces a client's value. */
const REQUEST_HEADER = 'ruche-request';

export const ATTEMPT_TABLE = {
  name: 'attempts',
  line: 'stick-table type string len 40 size 50k expire 10s store gpt0',
};

/** The rules of the public frontend, after it has set `txn.route`, `txn.extension` and `txn.compression`. */
export const repeatLines = [
  `acl has_versions var(txn.route),map_str(${VERSIONS_MAP}) -m found`,
  'acl is_asset req.fhdr(sec-fetch-dest) -m str script style font worker',
  'acl is_asset var(txn.extension) -i -m str js mjs css woff woff2 ttf otf eot',
  // A release may remove a page on purpose, whatever its name is.
  'acl is_no_asset req.fhdr(sec-fetch-dest) -m str document iframe frame',
  'acl is_no_asset req.hdr(upgrade) -m found',
  'acl is_no_asset req.hdr(transfer-encoding) -m found',
  'acl is_no_asset req.body_size gt 0',
  'use_backend repeat-%[var(txn.compression,none)] if has_versions { method GET } is_asset !is_no_asset',
];

export const repeatingBackends = Object.entries({ none: [], ...compressionOptions }).map(([mode, options]) => ({
  name: `repeat-${mode}`,
  lines: [
    ...options,
    ...privateBackendLines,
    `http-request set-header ${REQUEST_HEADER} %[uuid]`,
    'retry-on conn-failure 404',
    'retries 1',
    `server route ${SOCKET}`,
  ],
}));

/** The rules of the private frontend, after it has set `txn.route`. */
export const attemptLines = [
  `bind ${SOCKET} mode 600 name assets`,
  `http-request set-var(txn.request) req.fhdr(${REQUEST_HEADER}) if { so_name -m str assets }`,
  `http-request del-header ${REQUEST_HEADER}`,
  `http-request set-var(txn.version) var(txn.request),table_gpt0(${ATTEMPT_TABLE.name})`,
  'acl is_repeat var(txn.version) -m int gt 0',
  `http-request set-var-fmt(txn.bucket) %[var(txn.route)]/%[var(txn.version)]/%[rand(${BUCKETS})] if is_repeat`,
  `http-request set-var(txn.other_task) var(txn.bucket),map_str(${VERSIONS_MAP}) if is_repeat`,
  `http-request set-var-fmt(txn.repeated) 'repeated=true ' if is_repeat`,
  'acl is_first_miss status 404',
  `http-response track-sc1 var(txn.request) table ${ATTEMPT_TABLE.name} if is_first_miss !is_repeat`,
  `http-response sc-set-gpt0(1) srv_name,map_str(${VERSIONS_MAP},0) if is_first_miss !is_repeat`,
];

/** The rules of a route's backend that send a second attempt to its task. */
export function otherVersionLines(isSticky: boolean): readonly string[] {
  const isRepeat = '{ var(txn.other_task) -m found }';
  return [
    // The last task of a version is already out of service.
    `force-persist if ${isRepeat}`,
    ...(isSticky ? [`ignore-persist if ${isRepeat}`] : []),
    `use-server %[var(txn.other_task)] if ${isRepeat}`,
  ];
}

interface LastTask {
  readonly serviceId: ServiceId;
  readonly server: Server;
  readonly until: Instant;
}

/** Decides where the requests for assets are repeated. */
export class AssetVersions {
  #servers: ProxyPlan['servers'] = new Map();
  /** The tasks that were the last ones of their versions, and that still get the repeated requests. */
  #lastTasks: readonly LastTask[] = [];

  /** Reports whether HAProxy must keep a server that is out of service. */
  needs(server: string): boolean {
    return this.#lastTasks.some((last) => last.server.name === server);
  }

  /** Returns the entries of `VERSIONS_MAP`. Call it with each new plan, and regularly. */
  update(plan: ProxyPlan, now: Instant): ReadonlyMap<string, string> {
    const { routing, servers, withdrawn } = plan;
    const lastTasks = [...this.#lastTasks, ...this.#findLastTasks(plan, now)];
    this.#lastTasks = lastTasks.filter(({ server, until }) => now < until && withdrawn.has(server.name));
    this.#servers = servers;

    const entries = new Map<string, string>();
    for (const backend of routing.backends) {
      const { serviceId, name } = backend;
      const leaving = this.#lastTasks.filter((last) => last.serviceId === serviceId).map(({ server }) => server);
      const tasks = [...(servers.get(serviceId) ?? []), ...leaving];
      if (tasks.every(({ version }) => version === tasks[0]?.version)) continue;
      const ofBackend = serversOfBackend(new Map([[serviceId, tasks]]), backend);
      for (const [key, value] of entriesOfBackend(name, ofBackend)) entries.set(key, value);
    }
    return entries;
  }

  /** Returns one task of each version that has left since the last plan. */
  #findLastTasks({ servers }: ProxyPlan, now: Instant): LastTask[] {
    return [...this.#servers].flatMap(([serviceId, before]) => {
      const remaining = new Set(servers.get(serviceId)?.map(({ version }) => version));
      if (remaining.size === 0) return [];
      const gone = before.filter(({ version }) => !remaining.has(version));
      const byVersion = new Map(gone.map((server) => [server.version, server]));
      return Array.from(byVersion.values(), (server) => ({ serviceId, server, until: now + LAST_TASK_ASSETS_MS }));
    });
  }
}

/** A miss of the newest version is repeated on the one before it, and any other miss on the newest. */
function* entriesOfBackend(
  backend: string,
  tasks: ReadonlyArray<Pick<Server, 'name' | 'version'>>,
): Iterable<[string, string]> {
  const byVersion = Map.groupBy(tasks, ({ version }) => version);
  const [newest, previous] = [...byVersion.keys()].filter((version) => version !== undefined).sort((a, b) => b - a);
  if (newest === undefined || previous === undefined) return;
  for (const version of [newest, previous]) {
    const names = (byVersion.get(version) ?? []).map(({ name }) => name).sort();
    const buckets = Array.from({ length: BUCKETS }, () => names.slice(0, BUCKETS)).flat();
    for (const [bucket, name] of buckets.slice(0, BUCKETS).entries()) yield [`${backend}/${version}/${bucket}`, name];
  }
  for (const { name, version } of tasks) yield [name, String(version === newest ? previous : newest)];
  yield [backend, 'yes'];
}
