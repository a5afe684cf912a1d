/** Removes the objects and values that a user may not see from responses. */
import { buffer } from 'node:stream/consumers';
import { assert, maskPasswords } from '../../base/index.ts';
import { V1_PREFIX } from '../../contract/index.ts';
import { stackOf, stackOfTask } from '../../control/index.ts';
import {
  HOOK_LABELS,
  type Permissions,
  SERVICE_ID_LABEL,
  STACK_LABEL,
  withoutCommandOutput,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { accessError } from '../http/errors.ts';
import type { Exchange } from '../http/exchange.ts';
import { type ApiResponse, json } from '../http/response.ts';
import type { ApiEvent } from '../ports.ts';
import { isLabelVisible, REDACTED, withoutQuotes, withoutSubstitutions } from './viewer-redaction.ts';

/**
 * Maps a response document, or each element of a list, to what the user may see. `undefined` hides it. The type of the
 * parameter is the response format of the route.
 */
export type Filter = (document: never) => unknown;

/** Filters a successful JSON response. Throws a 404 error if the whole document is hidden. */
export async function applyFilter(response: ApiResponse, filter: Filter, exchange: Exchange): Promise<ApiResponse> {
  if (response.status >= 300) return response;
  if (response.kind === 'list') return { ...response, elements: filterEach(response.elements, filter) };
  const document = await documentOf(response);
  if (Array.isArray(document)) return { kind: 'list', status: 200, elements: filterEach(document, filter) };
  const visible = filter(document as never);
  if (visible !== undefined) return json(visible, response.status);
  throw hidden(exchange);
}

/** Returns the error for a request that names an object outside the user's stacks. */
export function hidden({ route, params }: Exchange): Error {
  return accessError('object-hidden', { object: route.resource, id: params.id ?? params.name ?? '' });
}

function* filterEach(elements: Iterable<unknown>, filter: Filter): Generator<unknown> {
  for (const element of elements) yield element === undefined ? undefined : filter(element as never);
}

async function documentOf(response: ApiResponse): Promise<unknown> {
  if (response.kind === 'json') return response.body;
  if (response.kind === 'text') return JSON.parse(response.text);
  if (response.kind === 'bytes') return JSON.parse(response.body.toString());
  assert(response.kind === 'stream', 'a filtered response is a JSON document', { kind: response.kind });
  return JSON.parse((await buffer(response.chunks)).toString());
}

/** The fields whose maps hold the options of a volume, network, IPAM, log, secret or storage driver, or of an external CA. */
const optionFields = new Set(['Options', 'DriverOpts', 'StorageOpt']);

/** The objects whose only map has the options of a log driver, or the directories of layers, which are named after their digests. */
const driverFields = new Set(['LogConfig', 'GraphDriver']);

/**
 * Copies a document without environment values and the values of driver options, which can have passwords. It also hides the
 * digests of layers, because an image that lists them gets their content from the node.
 */
export function redact(value: unknown, parent = ''): unknown {
  // The error of a container quotes the options of a mount that has failed.
  if (typeof value === 'string' && (parent === 'Error' || parent === 'Err')) return maskPasswords(value);
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value) && parent === 'Layers') return value.map(() => REDACTED);
  if (Array.isArray(value))
    return value.map((item) => (parent === 'Env' ? String(item).replace(/=.*/s, `=${REDACTED}`) : redact(item)));
  if (parent === 'Labels') return redactHooks(value);
  if (optionFields.has(parent)) return redactValues(value);
  const copy: Record<string, unknown> = { ...value };
  for (const key in copy) copy[key] = driverFields.has(parent) ? redactValues(copy[key]) : redact(copy[key], key);
  return copy;
}

/** Copies a document for a user who may view its stack, but not operate it. */
export function redactForViewer(document: unknown): unknown {
  return withoutSubstitutions(redact(document));
}

/** Reports whether a user may view a stack that they do not operate. */
export function isViewerOfAnyStack(permissions: Permissions): boolean {
  return permissions.grants.some(({ Stack }) => !permissions.operates(Stack));
}

/**
 * Removes the quoted commands and output from the messages in a response of Ruche's API. A failed task's error reaches dozens of
 * endpoints, inside other messages, so this covers them all at once.
 */
export function concealQuotes(
  response: ApiResponse,
  exchange: Exchange,
  permissions: Permissions,
  view: View,
): ApiResponse {
  if (!exchange.route.path.startsWith(V1_PREFIX) || !isViewerOfAnyStack(permissions)) return response;
  const stack = stackOfRequest(exchange, view);
  const conceal = (document: unknown) => withoutQuotes(document, stack, (name) => permissions.operates(name));
  if (response.kind === 'list') return { ...response, elements: filterEach(response.elements, conceal) };
  return response.kind === 'json' ? { ...response, body: conceal(response.body) } : response;
}

function stackOfRequest({ route: { resource }, params }: Exchange, view: View): string | undefined {
  if (resource === 'stack') return params.name;
  if (resource === 'task') return stackOfTaskId(view, params.id ?? '');
  return resource === 'service' ? stackOfServiceId(view, params.id) : undefined;
}

function redactHooks(labels: object): object {
  const hooks = HOOK_LABELS.filter((label) => label in labels);
  return hooks.length === 0 ? labels : { ...labels, ...Object.fromEntries(hooks.map((label) => [label, REDACTED])) };
}

/** Replaces the values of a map. Anything else is returned unchanged. */
export function redactValues(map: unknown): unknown {
  if (typeof map !== 'object' || map === null) return map;
  return Object.fromEntries(Object.keys(map).map((key) => [key, REDACTED]));
}

export function stackOfServiceId(view: View, id = ''): string | undefined {
  const service = view.get('service', id);
  return service && stackOf(service);
}

export function stackOfTaskId(view: View, id: string): string | undefined {
  const task = view.get('task', id);
  return task && stackOfTask(view, task, view.template(task.ServiceID, task.Internal.SpecVersion));
}

/** The events of these types have the label of their stack. */
const LABELED_EVENT_TYPES = ['task', 'rollout', 'certificate', 'backup', 'restore', 'move', 'failover', 'conversion'];

/** The attributes of an event of a container or an image are these and its labels. */
const ENGINE_ATTRIBUTES = new Set(['name', 'image', 'exitCode', 'signal', 'execID', 'execDuration']);

function stackOfEvent(view: View, { Type, Actor, stack }: ApiEvent): string | undefined {
  if (LABELED_EVENT_TYPES.includes(Type)) return Actor.Attributes[STACK_LABEL];
  if (Type === 'container') return stackOfServiceId(view, Actor.Attributes[SERVICE_ID_LABEL]);
  return stack ?? (Type === 'service' ? stackOfServiceId(view, Actor.ID) : undefined);
}

/** Reports whether a user may see an event. Everyone sees the events of nodes. */
export function isEventVisible(permissions: Permissions, view: View, event: ApiEvent): boolean {
  return event.Type === 'node' || permissions.viewsAllStacks || permissions.views(stackOfEvent(view, event));
}

/** Returns what a user who is not an administrator gets of a visible event. */
export function redactEvent(permissions: Permissions, view: View, event: ApiEvent): ApiEvent {
  const shortened = withoutExecArguments(event);
  if (permissions.operates(stackOfEvent(view, event))) return shortened;
  const hasLabels = event.Type === 'container' || event.Type === 'image';
  const attributes = Object.entries(event.Actor.Attributes).map(([name, value]) => {
    const isHidden = hasLabels && !ENGINE_ATTRIBUTES.has(name) && !isLabelVisible(name);
    return [name, isHidden ? REDACTED : withoutCommandOutput(value)];
  });
  return { ...shortened, Actor: { ...event.Actor, Attributes: Object.fromEntries(attributes) } };
}

/** Keeps only the program in the event of an exec, as the audit log does, because arguments often contain passwords. */
function withoutExecArguments(event: ApiEvent): ApiEvent {
  const Action = /^exec_\w+: *[^\s=]*/.exec(event.Action)?.[0];
  return Action === undefined ? event : { ...event, Action, ...(event.status && { status: Action }) };
}
