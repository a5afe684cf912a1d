/**
 * Turns requests into audit records. A record copies only the fields and parameters that this file names. It has no error
 * message either, because one can quote the request.
 */
import { RucheError } from '../../base/index.ts';
import { getField } from '../../engine/docker/index.ts';
import { nameOf } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { wallTime } from '../access/identity.ts';
import { readObject } from '../http/body.ts';
import type { Caller, Exchange } from '../http/exchange.ts';
import type { Middleware } from '../http/pipeline.ts';
import type { RouteInfo } from '../http/route.ts';
import type { ApiPorts } from '../ports.ts';
import type { ContainerLocator } from '../remote/locator.ts';
import { findObject, taskName } from '../swarm/lookup.ts';
import type { AuditLog } from './log.ts';
import type { AuditRecord } from './schemas.ts';

const MAX_VALUE_LENGTH = 256;

const connections: Readonly<Partial<Record<Caller['kind'], string>>> = {
  unix: 'socket',
  mounted: 'mounted-socket',
  viewer: 'read-only-socket',
};
const actions: Readonly<Record<string, string>> = { 'session.create': 'login', 'session.delete': 'logout' };
const namedTables = ['service', 'node', 'network', 'secret', 'config', 'user'] as const;

const recordedParameters = [
  'fromImage',
  'repo',
  'tag',
  'path',
  'port',
  'node',
  'signal',
  'rollback',
  'rotateWorkerToken',
  'rotateManagerToken',
  'rotateManagerUnlockKey',
];
const recordedFields: Readonly<Partial<Record<RouteInfo['resource'], Readonly<Record<string, string>>>>> = {
  service: { image: 'TaskTemplate.ContainerSpec.Image', replicas: 'Mode.Replicated.Replicas' },
  container: { image: 'Image', user: 'User' },
  node: { role: 'Role', availability: 'Availability' },
  user: { grants: 'Grants', disabled: 'Disabled' },
  credential: { user: 'User' },
  endpoint: { enabled: 'Enabled', groups: 'GroupGrants' },
};

/** Returns middleware that records changes, execs, exports, logins and denials. It must run before access control. */
export function auditRequests(ports: ApiPorts, audit: AuditLog, locator: ContainerLocator): Middleware {
  const view = () => ports.swarm.manager()?.view();
  return async (exchange, next) => {
    const { caller, route } = exchange;
    // The manager that forwards a request records it, because only that manager knows the user.
    if (caller.kind === 'node') return next();
    const isAlwaysRecorded = isSensitive(route);
    // An object that the request deletes has no name afterward.
    const nameBefore = isAlwaysRecorded ? objectName(view(), exchange) : undefined;
    const response = await next();
    const { denial, identity } = exchange;
    if (!isAlwaysRecorded && denial === undefined) return response;

    const isSuccess = response.status < 400;
    // The handler has already located the container of a successful request.
    const taskId = isSuccess ? (await locator.locate(exchange))?.task?.id : undefined;
    const current = view();
    const task = taskId && current?.get('task', taskId);
    const name = current && task ? taskName(current, task) : (nameBefore ?? objectName(current, exchange));
    const record: AuditRecord = {
      Time: new Date(wallTime(ports)).toISOString(),
      ...describeCaller(current, exchange),
      ...describeRequest(exchange, name),
      Result: denial ? 'denied' : isSuccess ? 'success' : 'failure',
      Status: response.status,
      ...(denial && { Reason: shorten(denial.reason) }),
    };
    const isAnonymous = identity === undefined && (caller.kind === 'https' || denial !== undefined);
    // Tools poll `GET /swarm`, which is recorded because it can return the join tokens.
    if (isAnonymous || denial?.stage === 'authentication' || route.path === '/swarm') audit.aggregate(record);
    else audit.record(record);
    return response;
  };
}

function isSensitive({ method, path, verb }: RouteInfo): boolean {
  // These requests only accompany an exec or a copy.
  if (verb === 'exec') return method !== 'HEAD' && !path.endsWith('/resize') && path !== '/exec/{id}/json';
  return verb !== 'list' && verb !== 'read' && verb !== 'logs' && verb !== 'unknown';
}

function describeCaller(view: View | undefined, { caller, identity, loginName }: Exchange) {
  const User = identity?.user.Spec.Name ?? (caller.kind === 'tls' ? caller.subject : loginName);
  const nodeId = 'nodeId' in caller ? caller.nodeId : undefined;
  const Address =
    'address' in caller ? caller.address : nodeId && (view?.get('node', nodeId)?.Description?.Hostname ?? nodeId);
  return {
    ...(User && { User }),
    Via: connections[caller.kind] ?? caller.kind,
    ...(identity && { Credential: identity.credential.ID }),
    ...(Address && { Address: shorten(Address) }),
  };
}

function describeRequest({ route, query, bufferedBody }: Exchange, name: string | undefined) {
  const body = bufferedBody && unlessInvalid(() => readObject(bufferedBody));
  const field = (path: string) => path.split('.').reduce<unknown>(getField, body);
  const command = route.path === '/containers/{id}/exec' ? field('Cmd.0') : undefined;
  const details = [
    ...recordedParameters.map((key) => [key, query.get(key)] as const).filter(([, value]) => value !== 'false'),
    ...Object.entries(recordedFields[route.resource] ?? {}).map(([key, path]) => [key, field(path)] as const),
    // Arguments often contain passwords, and so can a command line that was quoted by mistake.
    ['program', typeof command === 'string' ? command.split(/[\s=]/, 1)[0] : undefined] as const,
  ].flatMap(([key, value]) => ((value ?? '') === '' ? [] : [[key, shorten(value)] as const]));
  const object = name ?? (route.resource === 'container' ? query.get('name') : field('Name'));
  const action = `${route.resource}.${route.verb}`;
  return {
    Action: actions[action] ?? action,
    Request: `${route.method} ${route.path}`,
    ...(typeof object === 'string' && object !== '' && { Object: shorten(object) }),
    ...(details.length > 0 && { Details: Object.fromEntries(details) }),
  };
}

function objectName(view: View | undefined, { route: { resource }, params }: Exchange): string | undefined {
  const reference = params.id ?? params.name;
  if (reference === undefined) return undefined;
  // A user may pass a token instead of its ID.
  if (resource === 'credential') return view?.byIdPrefix(resource, reference)[0]?.ID;
  const table = namedTables.find((name) => name === resource);
  return (view && table && unlessInvalid(() => nameOf(table, findObject(view, table, reference)))) || reference;
}

/** An invalid request is recorded too. Its handler reports the error. */
function unlessInvalid<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof RucheError) return undefined;
    throw error;
  }
}

function shorten(value: unknown): string {
  const text = format(value, 4);
  return text.length > MAX_VALUE_LENGTH ? `${text.slice(0, MAX_VALUE_LENGTH)}...` : text;
}

/** Formats a value compactly. The depth is limited, so that a deeply nested body cannot prevent its record. */
function format(value: unknown, depth: number): string {
  if (typeof value !== 'object' || value === null) return String(value);
  if (depth < 0) return '...';
  const parts = Object.values(value).map((part) => format(part, depth - 1));
  return Array.isArray(value) ? `[${parts.join(',')}]` : parts.join(':');
}
