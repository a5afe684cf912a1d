/**
 * The details of audit records. Each route records only values that it acts on, and body fields come from the decoded
 * document, so that a client cannot add a decoy.
 */
import { posix } from 'node:path';
import type { Static } from 'typebox';
import { RucheError } from '../../base/index.ts';
import type { RequestOf, V1Endpoint } from '../../contract/index.ts';
import {
  containerCreateSchema,
  decodeJson,
  ENCRYPTION_LABEL,
  type execCreateSchema,
  formatGrants,
  formatScope,
  hostClaims,
  type Mount,
  maskUrl,
  type NodeSpec,
  networkConnectSchema,
  parseWebhookUrl,
  type ServiceSpec,
  type SwarmSpec,
} from '../../model/index.ts';
import type { Exchange } from '../http/exchange.ts';
import { withV1Prefix } from '../http/route.ts';

/** The limit for the values of a request that may have had an effect. Paths on Linux have the same limit. */
export const MAX_VALUE_LENGTH = 4_096;

type Details = Readonly<Record<string, string | number | bigint | boolean | null | undefined>>;

/** The type of the first parameter is the decoded body of the route. It is empty if the body was not decoded. */
type Describe<Body = never> = (body: Body, exchange: Exchange) => Details;

/** Handlers use the first value of these parameters. */
const parameters =
  (...names: readonly string[]) =>
  (_body: unknown, { query }: Exchange): Details =>
    Object.fromEntries(names.map((name) => [name, query.get(name) === 'false' ? undefined : query.get(name)]));

const archive: Describe = (_body, { query }) => {
  const path = query.get('path') ?? '';
  // Padding such as `/./` must not push the real path out of the record.
  return { path: path.length > MAX_VALUE_LENGTH ? posix.normalize(path) : path };
};

const service = ({ TaskTemplate, Mode, Labels = {} }: ServiceSpec): Details => ({
  image: TaskTemplate?.ContainerSpec?.Image,
  replicas: Mode?.Replicated?.Replicas,
  mounts: sourcesOf(TaskTemplate?.ContainerSpec?.Mounts).join(','),
  hosts: [...new Set(hostClaims({ Labels }).map(({ host }) => host))].join(','),
});

/** The handler reports the revision, because the body of a rollback does not say what it restores. */
const stack: Describe<unknown> = (_body, { subject, query }) => {
  const { number, copyOf, specs = [], changed = [] } = subject?.revision ?? {};
  const services = specs.map(service);
  const distinct = (key: string) => [...new Set(services.flatMap((details) => details[key] || []))].join(',');
  return {
    dryRun: query.get('dry-run') === 'true' || undefined,
    revision: number,
    copyOf,
    services: changed.join(','),
    images: distinct('image'),
    mounts: distinct('mounts'),
    hosts: distinct('hosts'),
  };
};

/** An update replaces all labels, so a record without `ingress` means that the ingress has its default settings. */
const swarm: Describe = (spec: SwarmSpec, exchange) => ({
  ...parameters('rotateWorkerToken', 'rotateManagerToken', 'rotateManagerUnlockKey')(spec, exchange),
  encryption: spec.Labels?.[ENCRYPTION_LABEL],
  ingress: Object.entries(spec.Labels ?? {})
    .filter(([label]) => label.startsWith('ruche.ingress.'))
    // The certificates would crowd out the other settings.
    .map(([label, value]) => `${label.slice('ruche.ingress.'.length)}=${label.endsWith('.acme-ca') ? 'set' : value}`)
    .join(';'),
});

const user = ({ Grants, Disabled, Password, Trust }: RequestOf<'POST /users/{id}'>) => ({
  grants: Grants && formatGrants(Grants),
  disabled: Disabled,
  password: Password && 'set',
  issuer: Trust?.Issuer,
  claims: Trust?.Claims.map(({ Name, Value }) => `${quote(Name)}=${quote(Value)}`).join(','),
});

const connection: Describe = (_body, exchange) => ({
  container: decodeForwarded(exchange, (text) => decodeJson(networkConnectSchema, text))?.Container,
});

/** Arguments often contain passwords, and so can a command line that was quoted by mistake. */
const programOf = (word: string | undefined) => word?.replace(/[\s=].*/s, '...');

const rotation: Describe<unknown> = (_body, { subject }) => ({
  services: subject?.services?.map(({ Spec }) => Spec.Name).join(','),
});

const clone: Describe<unknown> = (_body, { subject }) => ({
  clone: subject?.clone?.name,
  snapshots: subject?.clone?.snapshots.map((id) => id.slice(0, 12)).join(','),
});

const v1Details: { readonly [E in V1Endpoint]?: Describe<Partial<RequestOf<E>>> } = {
  'POST /stacks/{name}/deploy': (body, exchange) => ({
    ...stack(body, exchange),
    trusted: body.TrustedUsers?.join(','),
    ...parameters('enable-ingress')(body, exchange),
  }),
  'POST /stacks/{name}/previews': ({ Enabled, Limit, TTLSeconds, Allow, Domain, MaxReplicas, ...budget }) => ({
    previews: Enabled,
    limit: Limit,
    ttlSeconds: TTLSeconds,
    allow: Allow?.join(','),
    domain: Domain,
    maxReplicas: MaxReplicas,
    memoryBytes: budget.MemoryBytes,
    maxNetworks: budget.MaxNetworks,
    diskBytes: budget.DiskBytes,
  }),
  'POST /stacks/{name}/rollback': stack,
  'POST /clones': (body, exchange) => ({ service: body.Service, at: body.At, ...clone(body, exchange) }),
  'POST /stacks/{name}/rehearse': (body, exchange) => ({ purpose: 'rehearsal', ...clone(body, exchange) }),
  'POST /stacks/{name}/drill': (body, exchange) => ({ purpose: 'drill', ...clone(body, exchange) }),
  'DELETE /stacks/{name}': stack,
  'POST /stacks/{name}/restore': ({ RemovedAt, DryRun }) => ({ removedAt: RemovedAt, dryRun: DryRun }),
  'POST /stacks/{name}/variables': ({ Variables = [], RotatedSecretsOf }) => ({
    rotatedSecretsOf: RotatedSecretsOf,
    set: Variables.flatMap(({ Name, Value }) => (Value === null ? [] : Name)).join(','),
    removed: Variables.flatMap(({ Name, Value }) => (Value === null ? Name : [])).join(','),
  }),
  'POST /operations/restart': (body, exchange) => ({
    ...rotation(body, exchange),
    tasks: 'restart',
    dryRun: body.DryRun,
  }),
  'POST /operations/restore': ({ Steps = [], Node, DryRun }) => ({
    snapshots: Steps.flat().join(','),
    node: Node,
    dryRun: DryRun,
  }),
  'POST /secrets/{id}/rotate': rotation,
  'POST /configs/{id}/rotate': rotation,
  'POST /services/{id}/run': ({ Command = [], Entrypoint, User, Node }, { subject }) => ({
    run: subject?.run,
    user: User,
    node: Node,
    program: programOf(Entrypoint || Command[0]),
  }),
  // These share the action `service.update`, which alone would not say what was done.
  'POST /services/{id}/runs': () => ({ cron: 'run' }),
  'POST /services/{id}/runs/stop': () => ({ cron: 'stop' }),
  'POST /services/{id}/restart': () => ({ tasks: 'restart' }),
  'POST /services/{id}/rollout/force': () => ({ rollout: 'force' }),
  'POST /services/{id}/rollout/promote': () => ({ canary: 'promote' }),
  'POST /services/{id}/rollout/abort': () => ({ canary: 'abort' }),
  'POST /services/{id}/rebalance': () => ({ rebalance: 'start' }),
  'POST /services/{id}/rebalance/cancel': () => ({ rebalance: 'cancel' }),
  'POST /ingress/acme': ({ DNSProvider, ExternalAccount }) => ({
    dnsProvider: DNSProvider === null ? 'none' : DNSProvider?.Name,
    externalAccount: ExternalAccount === null ? 'none' : ExternalAccount?.KeyID,
  }),
  'POST /users': user,
  'POST /users/{id}': user,
  'POST /credentials': ({ User, Scope }) => ({
    user: User,
    scope: Scope && formatScope(Scope),
  }),
  'POST /endpoint': ({ Enabled, GroupGrants, Sso }) => ({
    enabled: Enabled,
    groups: GroupGrants && `[${GroupGrants.map(({ Group, Grants }) => `${quote(Group)}:[${formatGrants(Grants)}]`)}]`,
    sso: Sso === null ? 'none' : Sso?.Issuer,
  }),
  'POST /endpoint/rotate-ca': ({ GraceSeconds }) => ({
    graceSeconds: GraceSeconds,
  }),
  'POST /images': ({ Stack }) => ({ stack: Stack }),
  'PUT /layers/{id}': parameters('stack'),
  'DELETE /images': parameters('name', 'stack'),
  'POST /registries': ({ Stack, Username, Helper }) => ({
    stack: Stack,
    username: Username,
    helper: Helper,
  }),
  'DELETE /registries/{id}': parameters('stack'),
  'POST /destinations': ({ URL = '', Format, Stacks, Replace }) => {
    const url = parseWebhookUrl(URL);
    return { url: url && maskUrl(url), format: Format, stacks: Stacks?.join(','), replace: Replace || undefined };
  },
  'POST /destinations/{id}/test': () => ({ test: true }),
  'POST /backup-repository': ({ Password, Retention, ClusterSchedule }) => ({
    password: Password && 'set',
    retention:
      Retention &&
      Object.entries(Retention)
        .map((entry) => entry.join('='))
        .join(','),
    clusterSchedule: ClusterSchedule,
  }),
  'POST /services/{id}/backup': ({ CopiesFiles, WithDump, AcceptsSize }) => ({
    acceptSize: AcceptsSize || undefined,
    dump: WithDump || undefined,
    files: CopiesFiles || undefined,
  }),
  'POST /cluster-restore': ({ IsRehearsal, DryRun }) => ({
    rehearsal: IsRehearsal || undefined,
    dryRun: DryRun || undefined,
  }),
  'POST /nodes/{id}/recovery': ({ DryRun, Force }) => ({ dryRun: DryRun || undefined, force: Force || undefined }),
  'POST /volume-operations/restore': ({ Snapshots, DryRun }) => ({
    snapshots: Snapshots?.join(','),
    dryRun: DryRun || undefined,
  }),
  'POST /volume-operations/{id}/cancel': parameters('force'),
  'POST /volume-operations/move': ({ DryRun }) => ({ dryRun: DryRun || undefined }),
  'POST /volume-records/remove': ({ Purge, Plan }) => ({
    purge: Purge || undefined,
    dryRun: Plan === undefined || undefined,
  }),
  'POST /volume-records/reset': ({ Plan }) => ({ dryRun: Plan === undefined || undefined }),
};

const byEndpoint: Readonly<Record<string, Describe>> = {
  ...withV1Prefix(v1Details),
  'POST /services/create': service,
  // A rollback ignores the body. Its handler reports the spec that it has restored.
  'POST /services/{id}/update': (spec: ServiceSpec, { query, subject }) => {
    if (query.get('rollback') !== 'previous') return service(spec);
    return { rollback: 'previous', ...service(subject?.restoredSpec ?? {}) };
  },
  'POST /nodes/{id}/update': ({ Role, Availability }: NodeSpec) => ({ role: Role, availability: Availability }),
  'POST /swarm/update': swarm,
  'POST /networks/{id}/connect': connection,
  'POST /networks/{id}/disconnect': connection,
  'POST /containers/create': (_body, exchange) => {
    const body = decodeForwarded(exchange, (text) => decodeJson(containerCreateSchema, text));
    const { Binds = [], Mounts, VolumesFrom = [], Privileged } = body?.HostConfig ?? {};
    return {
      image: body?.Image,
      user: body?.User,
      privileged: Privileged || undefined,
      mounts: [...Binds.map((bind) => bind.split(':')[0]), ...sourcesOf(Mounts)].join(','),
      volumesFrom: VolumesFrom.join(','),
    };
  },
  'POST /containers/{id}/exec': ({ Cmd = [], User, Privileged }: Static<typeof execCreateSchema>) => ({
    user: User,
    privileged: Privileged || undefined,
    program: programOf(Cmd[0]),
  }),
  'HEAD /containers/{id}/archive': archive,
  'GET /containers/{id}/archive': archive,
  'PUT /containers/{id}/archive': archive,
  'POST /containers/{id}/stop': parameters('signal'),
  'POST /containers/{id}/restart': parameters('signal'),
  'POST /containers/{id}/kill': parameters('signal'),
  'POST /containers/{id}/rename': parameters('name'),
  'POST /ruche/containers/{id}/port-forward': (_body, { query }) => ({ port: Number(query.get('port')) }),
  'POST /commit': parameters('container', 'repo', 'tag'),
  'POST /build': (_body, { query }) => ({ tags: query.getAll('t').join(',') }),
  'GET /images/get': (_body, { query }) => ({ names: query.getAll('names').join(',') }),
  'POST /images/create': (body, exchange) =>
    parameters(exchange.query.get('fromImage') ? 'fromImage' : 'repo', 'tag')(body, exchange),
  'POST /images/{name:.*}/tag': parameters('repo', 'tag'),
  'POST /images/{name:.*}/push': parameters('tag'),
};

/** Returns the details of a request that has been answered, as pairs of a name and a value that is not empty. */
export function detailsOf(exchange: Exchange): ReadonlyArray<readonly [string, string]> {
  const { method, path, resource } = exchange.route;
  const describe = resource === 'volume' ? parameters('node') : byEndpoint[`${method} ${path}`];
  const details = describe?.((exchange.decodedBody ?? {}) as never, exchange) ?? {};
  return Object.entries(details)
    .map(([name, value]) => [name, String(value ?? '')] as const)
    .filter(([, value]) => value !== '');
}

/** Decodes a body that the handler may have passed to a Docker Engine. The handler reports an invalid one. */
function decodeForwarded<T>({ decodedBody, bufferedBody }: Exchange, decode: (text: string) => T): T | undefined {
  // A handler that has decoded the body has used the same schema.
  if (decodedBody !== undefined) return decodedBody as T;
  try {
    return bufferedBody && decode(bufferedBody.toString());
  } catch (error) {
    if (error instanceof RucheError) return undefined;
    throw error;
  }
}

function sourcesOf(mounts: ReadonlyArray<Pick<Mount, 'Source'>> = []): string[] {
  return mounts.flatMap(({ Source }) => Source || []);
}

const quote = (text: string) => (/^[\w.:/@-]+$/.test(text) ? text : JSON.stringify(text));
