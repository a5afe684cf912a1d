/**
 * Turns requests into audit records. A record copies only the values that `details.ts` names. It has no error message
 * either, because one can quote the request.
 */
import { RucheError } from '../../base/index.ts';
import type { AuditRecord } from '../../contract/index.ts';
import type { AuditLog } from '../../history/index.ts';
import { nameOf } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { jobOf, wallTime } from '../access/identity.ts';
import { readObject } from '../http/body.ts';
import type { Caller, Exchange } from '../http/exchange.ts';
import type { Middleware } from '../http/pipeline.ts';
import { type ApiResponse, empty } from '../http/response.ts';
import type { RouteInfo } from '../http/route-info.ts';
import type { ApiPorts } from '../ports.ts';
import { detailsOf, MAX_VALUE_LENGTH } from './details.ts';

/** The limit for the values of a denied request, which anyone can send. */
const MAX_DENIED_VALUE_LENGTH = 256;
/** An upload into a container that has not ended after this time gets a record of its start. */
export const SLOW_UPLOAD_MS = 2_000;

const connections: Readonly<Partial<Record<Caller['kind'], string>>> = {
  unix: 'socket',
  mounted: 'mounted-socket',
  viewer: 'read-only-socket',
};
const actions: Readonly<Record<string, string>> = { 'session.create': 'login', 'session.delete': 'logout' };
const namedTables = ['service', 'node', 'network', 'secret', 'config', 'user'] as const;

/** Returns middleware that records changes, execs, exports, logins and denials. It must run before access control. */
export function auditRequests(ports: ApiPorts, audit: AuditLog): Middleware {
  return async (exchange, next) => {
    const { caller, route } = exchange;
    // The manager that forwards a request records it, because only that manager knows the user.
    if (caller.kind === 'node') return next();
    // An upload changes files as it arrives, and its client decides when the response starts.
    const isUpload = route.method === 'PUT' && route.path === '/containers/{id}/archive';
    const recordStart = () => {
      const isAuthenticated = caller.kind !== 'https' || exchange.identity !== undefined;
      if (isAuthenticated) audit.record({ ...recordOf(ports, exchange, empty(100)), Result: 'started' });
    };
    const cancel = isUpload ? ports.clock.after(SLOW_UPLOAD_MS, recordStart) : undefined;
    const response = await next();
    cancel?.();
    const { denial, identity } = exchange;
    if (!isSensitive(route) && denial === undefined) return response;

    const record = recordOf(ports, exchange, response);
    const isAnonymous = identity === undefined && (caller.kind === 'https' || denial !== undefined);
    // Tools poll `GET /swarm`, which is recorded because it can return the join tokens.
    if (isAnonymous || denial?.stage === 'authentication' || route.path === '/swarm') audit.aggregate(record);
    else audit.record(record);
    return response;
  };
}

function recordOf(ports: ApiPorts, exchange: Exchange, response: ApiResponse): AuditRecord {
  const { denial } = exchange;
  const view = ports.swarm.manager()?.view();
  return {
    Time: new Date(wallTime(ports)).toISOString(),
    ...describeCaller(view, exchange),
    ...describeRequest(view, exchange, response),
    Result: denial ? 'denied' : response.status < 400 ? 'success' : 'failure',
    Status: response.status,
    ...(denial && { Reason: shorten(denial.reason) }),
  };
}

function isSensitive({ path, verb }: RouteInfo): boolean {
  // These requests only accompany an exec or a one-off task.
  if (verb === 'exec') return !path.endsWith('/resize') && !path.endsWith('/renew') && path !== '/exec/{id}/json';
  return verb !== 'list' && verb !== 'read' && verb !== 'logs' && verb !== 'unknown';
}

function describeCaller(view: View | undefined, { caller, identity, loginName }: Exchange) {
  const User = identity?.user.Spec.Name ?? (caller.kind === 'tls' ? caller.subject : loginName);
  const Job = jobOf(identity);
  const nodeId = 'nodeId' in caller ? caller.nodeId : undefined;
  const Address =
    'address' in caller ? caller.address : nodeId && (view?.get('node', nodeId)?.Description?.Hostname ?? nodeId);
  return {
    ...(User && { User }),
    ...(Job && { Job }),
    Via: connections[caller.kind] ?? caller.kind,
    ...(identity && { Credential: identity.credential.ID }),
    ...(Address && { Address: shorten(Address) }),
  };
}

function describeRequest(view: View | undefined, exchange: Exchange, response: ApiResponse) {
  const { route, subject } = exchange;
  const limit = valueLimit(exchange);
  const created = route.verb === 'create' ? createdObject(route, response) : {};
  const name = subject?.name || created.name || requestedName(view, exchange);
  const id = subject?.id ?? created.id;
  const details = detailsOf(exchange).map(([key, value]) => [key, shorten(value, limit)]);
  const action = `${route.resource}.${route.verb}`;
  return {
    Action: actions[action] ?? action,
    Request: `${route.method} ${route.path}`,
    ...(name && { Object: shorten(name, limit) }),
    ...(id && { ObjectID: shorten(id) }),
    ...(details.length > 0 && { Details: Object.fromEntries(details) }),
  };
}

function valueLimit({ denial, route: { resource } }: Exchange): number {
  if (denial !== undefined) return MAX_DENIED_VALUE_LENGTH;
  // A long list must not hide a grant. Only administrators can send these bodies, and their size is limited.
  return resource === 'user' || resource === 'endpoint' ? Number.POSITIVE_INFINITY : MAX_VALUE_LENGTH;
}

/** Returns the ID or the name with which a handler or an engine has answered the creation of an object. */
function createdObject(
  route: RouteInfo,
  response: ApiResponse,
): { id?: string | undefined; name?: string | undefined } {
  if (response.status >= 300) return {};
  const { ID, Id, Name } = documentOf(response);
  return { id: textOf(ID ?? Id), name: route.resource === 'volume' ? textOf(Name) : undefined };
}

function documentOf(response: ApiResponse): Readonly<Record<string, unknown>> {
  if (response.kind === 'json') return { ...(response.body as object) }; // Handlers answer a creation with an object.
  try {
    return response.kind === 'bytes' ? readObject(response.body) : {};
  } catch (error) {
    // A node's invalid response must not prevent the record.
    if (error instanceof RucheError) return {};
    throw error;
  }
}

/**
 * Returns the name in a request whose handler has not reported an object. An ID prefix is not resolved here, because the
 * result could differ from the handler's.
 */
function requestedName(view: View | undefined, exchange: Exchange): string | undefined {
  const { route, params, query, decodedBody } = exchange;
  const { resource } = route;
  const reference = params.id ?? params.name;
  if (reference === undefined) {
    if (route.path === '/containers/create') return query.get('name') ?? undefined;
    return textOf((decodedBody as { readonly Name?: unknown } | undefined)?.Name);
  }
  // A user may pass a token instead of its ID.
  if (resource === 'credential') return view?.get(resource, reference)?.ID;
  const table = namedTables.find((name) => name === resource);
  const object = table && view?.get(table, reference);
  return (table && object && nameOf(table, object)) || reference;
}

const textOf = (value: unknown) => (typeof value === 'string' ? value : undefined);

/** Keeps both ends of a long value, and states how much is missing. */
function shorten(text: string, limit = MAX_DENIED_VALUE_LENGTH): string {
  if (text.length <= limit) return text;
  return `${text.slice(0, limit / 2)}[${text.length - limit} characters omitted]${text.slice(-limit / 2)}`;
}
