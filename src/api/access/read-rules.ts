/**
 * The rules for reading. An object outside the user's stacks is left out of lists, and any other request for it gets the
 * same response as if it did not exist.
 */
import { RucheError } from '../../base/index.ts';
import { hasHiddenContainers, stackOf } from '../../control/index.ts';
import {
  grantableNames,
  type Permissions,
  SERVICE_ID_LABEL,
  type SecretSpec,
  type Service,
  STACK_LABEL,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { isStreamingEndpoint } from '../engine-routes.ts';
import { denied } from '../http/errors.ts';
import { parseFilters } from '../http/filters.ts';
import { findNewestTask } from '../lookup/find-task.ts';
import type { ContainerLocation } from '../lookup/location.ts';
import { findNetwork } from '../lookup/networks.ts';
import { findObject } from '../lookup/objects.ts';
import { hidden, redact, redactForViewer, redactValues, stackOfServiceId, stackOfTaskId } from './filters.ts';
import type { Rule, RuleContext, V1Rule } from './rule-context.ts';

/** A network, a volume, or an entry of the container list. */
interface Labeled {
  readonly Name?: string;
  readonly Labels?: Readonly<Record<string, string>> | null;
  readonly Options?: unknown;
  readonly Status?: unknown;
  readonly Scope?: string;
}

function visiblePart(permissions: Permissions, stack: string | undefined, document: unknown): unknown {
  if (permissions.operates(stack)) return document;
  return permissions.views(stack) ? redactForViewer(document) : undefined;
}

/** Finds the object of a request among those that the user may see, and makes the handler act on that object. */
export function pin<T extends { readonly ID: string }>(
  { exchange, view, visible }: RuleContext,
  find: (view: View, reference: string) => T,
): T {
  const reference = exchange.param('id');
  const object = unlessMissing(() => find(visible(), reference));
  if (object !== undefined) {
    exchange.replaceParam('id', object.ID);
    return object;
  }
  // The client gets the same response either way, but the audit log records only a hidden object as a denial.
  try {
    find(view(), reference);
  } catch (error) {
    if (!(error instanceof RucheError) || error.code === 'object-not-found') throw error;
  }
  throw hidden(exchange);
}

function unlessMissing<T>(find: () => T): T | undefined {
  try {
    return find();
  } catch (error) {
    if (error instanceof RucheError && error.code === 'object-not-found') return undefined;
    throw error;
  }
}

const MAX_WILDCARDS = 2;
const MAX_PATTERN_LENGTH = 1_024;

/** Limits the patterns in list filters. A Docker Engine does not bound their cost, as the embedded engine does. */
export function withSimplePatterns(rule: Rule): Rule {
  return (context) => {
    const filters = parseFilters(context.exchange.query);
    const text = ['name', 'driver', 'reference'].flatMap((key) => filters.get(key) ?? []).join('');
    const wildcards = text.match(/[*+?{]/g)?.length ?? 0;
    if (text.includes('(') || wildcards > MAX_WILDCARDS || text.length > MAX_PATTERN_LENGTH)
      throw denied(
        `filter patterns with parentheses, over ${MAX_WILDCARDS} wildcards or over ${MAX_PATTERN_LENGTH} characters require the admin role`,
      );
    return rule(context);
  };
}

export const services: Rule =
  ({ permissions }) =>
  (document: Service) =>
    visiblePart(permissions, stackOf(document), document);

export const service: Rule = (context) => void pin(context, (view, id) => findObject(view, 'service', id));

export const serviceDocument: Rule = (context) => {
  pin(context, (view, id) => findObject(view, 'service', id));
  return services(context);
};

interface TaskDocument {
  readonly ID: string;
  readonly NetworksAttachments?: ReadonlyArray<{ readonly Network: { readonly Spec?: Labeled } }>;
}

export const tasks: Rule =
  ({ permissions, view }) =>
  (document: TaskDocument) => {
    // A task contains its networks, which can belong to other stacks.
    const NetworksAttachments = document.NetworksAttachments?.map((attachment) =>
      permissions.operates(attachment.Network.Spec?.Labels?.[STACK_LABEL]) ? attachment : redactForViewer(attachment),
    );
    return visiblePart(permissions, stackOfTaskId(view(), document.ID), { ...document, NetworksAttachments });
  };

export const task: Rule = (context) => void pin(context, findNewestTask);

export const taskDocument: Rule = (context) => {
  pin(context, (view, id) => findObject(view, 'task', id));
  return tasks(context);
};

export function payloads(table: 'secret' | 'config'): Rule {
  return ({ permissions, view }) =>
    (document: { readonly ID: string; readonly Spec: SecretSpec }) => {
      const stack = stackOf(document);
      if (permissions.operates(stack)) return document;
      const stored = view().get(table, document.ID);
      const names = stored === undefined ? [document.Spec.Name] : grantableNames(stored);
      if (names.some((name) => permissions.allows(`${table}:${name}`))) return redactForViewer(document);
      return visiblePart(permissions, stack, { ...document, Spec: { ...document.Spec, Data: undefined } });
    };
}

export function payload(table: 'secret' | 'config'): Rule {
  return (context) => {
    pin(context, (view, id) => findObject(view, table, id));
    return payloads(table)(context);
  };
}

export const networks: Rule =
  ({ permissions }) =>
  (found: Labeled) => {
    const stack = found.Labels?.[STACK_LABEL];
    if (!permissions.views(stack) && !permissions.allows(`network:${found.Name}`)) return undefined;
    // The engine lists the containers of all stacks. For a swarm network, the handler lists only the visible ones.
    const hidesContainers = found.Scope !== 'swarm' && hasHiddenContainers(permissions);
    const document = hidesContainers ? { ...found, Containers: {} } : found;
    return permissions.operates(stack) ? document : redactForViewer(document);
  };

export const network: Rule = (context) => {
  const { exchange, permissions, visible } = context;
  const reference = exchange.param('id');
  // Any other reference would go to the engine, whose errors reveal the networks that an ID prefix matches.
  if (hasHiddenContainers(permissions) && !permissions.allows(`network:${reference}`)) {
    const found = findNetwork(visible(), reference);
    if (found === undefined)
      throw isForeignNetworkName(context, reference) ? foreignNetwork(reference) : hidden(exchange);
    exchange.replaceParam('id', found.ID);
  }
  return networks(context);
};

/**
 * Reports whether an operator would need a privilege for a network of this name. The answer does not depend on whether the
 * network exists. `docker inspect` tries networks before other kinds, so the names of those must still be "not found".
 */
function isForeignNetworkName({ permissions, visible }: RuleContext, name: string): boolean {
  const isInOwnStack = permissions.grants.some(({ Stack }) => Stack === undefined || name.startsWith(`${Stack}_`));
  // A privilege cannot name an ID.
  const isName = name !== '' && !/^[0-9a-z]{25}$/.test(name);
  if (!permissions.operatesAnyStack || isInOwnStack || !isName) return false;
  const view = visible();
  return (['node', 'service', 'task', 'secret', 'config'] as const).every(
    (table) => view.byName(table, name).length === 0 && view.byIdPrefix(table, name).length === 0,
  );
}

const foreignNetwork = (name: string) =>
  denied(`your stacks have no network ${name}, and any other network requires the privilege network:${name}`);

function visibleVolume(permissions: Permissions, found: Labeled): unknown {
  // A plugin can repeat its options in the status.
  const document = { ...found, Options: redactValues(found.Options), Status: redactValues(found.Status) };
  return visiblePart(permissions, found.Labels?.[STACK_LABEL], document);
}

export const volume: Rule = ({ permissions, exchange }) => {
  // A Docker Engine may respond to an empty name with the list of volumes.
  if (exchange.param('name') === '') throw hidden(exchange);
  return (found: Labeled) => visibleVolume(permissions, found);
};

export const volumes: Rule =
  ({ permissions }) =>
  (document: { readonly Volumes?: readonly Labeled[] | null }) => ({
    ...document,
    // A warning can name any volume.
    ...(hasHiddenContainers(permissions) && { Warnings: null }),
    Volumes: (document.Volumes ?? []).flatMap((found) => visibleVolume(permissions, found) ?? []),
  });

export const images: Rule = ({ permissions, exchange }) => {
  // The filters `before` and `since` fail unless their image exists.
  if (!permissions.viewsNodeImages) exchange.replaceQuery(new URLSearchParams());
  return permissions.allows('images') ? undefined : (found: unknown) => visiblePart(permissions, undefined, found);
};

export const image: Rule = (context) => {
  if (!context.permissions.viewsNodeImages) throw hidden(context.exchange);
  return images(context);
};

export const containers: Rule = (context) => {
  const { permissions, view } = context;
  let remaining = permissions.viewsAllStacks ? Number.POSITIVE_INFINITY : takeContainerLimit(context);
  return (entry: Labeled) => {
    const visible = visiblePart(permissions, stackOfServiceId(view(), entry.Labels?.[SERVICE_ID_LABEL]), entry);
    return visible !== undefined && remaining-- > 0 ? visible : undefined;
  };
};

/** Removes `limit` from a request and returns it, because the engine would count hidden containers too. */
function takeContainerLimit({ exchange }: RuleContext): number {
  const query = new URLSearchParams(exchange.query);
  const filters = parseFilters(query);
  // The engine resolves these values among all containers.
  if (['before', 'since'].some((name) => filters.has(name) || query.get(name)))
    throw denied('the filters before and since require a role for all stacks');
  const limit = Number(query.get('limit'));
  if (!Number.isInteger(limit) || limit <= 0) return Number.POSITIVE_INFINITY;
  query.delete('limit');
  query.set('all', '1');
  exchange.replaceQuery(query);
  return limit;
}

/** Locates the container of a request, and requires that the user sees its stack. */
export async function locateVisible({ exchange, permissions, view, locator }: RuleContext): Promise<{
  readonly location: ContainerLocation | undefined;
  readonly stack: string | undefined;
}> {
  const location = await locator.locate(exchange);
  const stack = location?.task && stackOfTaskId(view(), location.task.id);
  if (!permissions.views(stack)) throw hidden(exchange);
  return { location, stack };
}

export const container: Rule = async (context) => {
  const { location, stack } = await locateVisible(context);
  if (isStreamingEndpoint(context.exchange.route)) return undefined;
  if (!context.permissions.operates(stack)) return redactForViewer;
  return location?.task === undefined ? redact : undefined;
};

export const processes: Rule = (context) => {
  // `ps` runs on the node, and its options can print the environment.
  if (/^(ps_args=)?$/.test(context.exchange.target.query)) return container(context);
  throw denied('options for ps require the admin role or the privilege containers');
};

export const swarm: Rule = () => (document: object) => redact({ ...document, JoinTokens: undefined });

export const info: Rule = (context) => (document: object) => {
  // The document contains the options of external CAs.
  if (context.permissions.viewsAllStacks) return redact(document);
  // The warnings name the networks of all stacks, and the daemon's counters follow the work of all stacks.
  return redact({
    ...document,
    ...(hasHiddenContainers(context.permissions) && countContainers(context)),
    ...(!context.permissions.viewsNodeImages && { Images: 0 }),
    NFd: 0,
    NGoroutines: 0,
    NEventsListener: 0,
    Warnings: null,
  });
};

/** Counts the containers of the visible tasks on this node. A paused one counts as running, as its task does. */
function countContainers({ visible, nodeId }: RuleContext) {
  const local = nodeId === undefined ? [] : [...visible().tasksOfNode(nodeId)];
  const created = local.filter(({ Status }) => Status.ContainerStatus?.ContainerID);
  const running = created.filter(({ Status }) => Status.State === 'running' || Status.State === 'starting');
  return {
    Containers: created.length,
    ContainersRunning: running.length,
    ContainersPaused: 0,
    ContainersStopped: created.length - running.length,
  };
}

/** The handler has already left out the services of other stacks. */
export const status: V1Rule<'GET /status'> =
  ({ permissions }) =>
  (document) => ({
    ...document,
    Warnings: document.Warnings.filter(({ Stack }) => permissions.views(Stack)),
  });

export const clusterUsage: V1Rule<'GET /usage'> =
  ({ permissions, view }) =>
  (usage) => ({
    ...usage,
    Services: usage.Services.filter(({ ID }) => permissions.views(stackOfServiceId(view(), ID))),
  });

export const nodeUsage: V1Rule<'GET /nodes/{id}/usage'> =
  ({ permissions, view }) =>
  (usage) => ({
    ...usage,
    Tasks: usage.Tasks.filter(({ ID }) => permissions.views(stackOfTaskId(view(), ID))),
  });
