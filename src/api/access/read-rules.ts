/** The rules for reading. An object outside the user's stacks is left out of lists, and is otherwise not found. */
import { RucheError } from '../../base/index.ts';
import { type Permissions, SERVICE_ID_LABEL, type SecretSpec, type Service } from '../../model/index.ts';
import { isStreamingEndpoint } from '../engine-routes.ts';
import { parseFilters } from '../http/filters.ts';
import type { ContainerLocation } from '../remote/locator.ts';
import { findObject } from '../swarm/lookup.ts';
import { STACK_LABEL, stackOf } from '../swarm/stacks.ts';
import { findNewestTask } from '../v1/find-task.ts';
import type { ClusterStatus, ClusterUsage, DrainEffect, NodeUsage } from '../v1/schemas.ts';
import { denied } from './errors.ts';
import { hidden, redact, redactValues, stackOfServiceId, stackOfTaskId } from './filters.ts';
import type { Rule, RuleContext } from './rules.ts';

/** A network, a volume, or an entry of the container list. */
interface Labeled {
  readonly Name?: string;
  readonly Labels?: Readonly<Record<string, string>> | null;
  readonly Options?: unknown;
}

function visiblePart(permissions: Permissions, stack: string | undefined, document: unknown): unknown {
  if (permissions.operates(stack)) return document;
  return permissions.views(stack) ? redact(document) : undefined;
}

/** Requires that the user sees a stack, and makes the handler act on the object that was checked. */
export function pin({ exchange, permissions }: RuleContext, id: string, stack: string | undefined): undefined {
  if (!permissions.views(stack)) throw hidden(exchange);
  exchange.replaceParam('id', id);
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

export const service: Rule = (context) => {
  const found = findObject(context.view(), 'service', context.exchange.param('id'));
  return pin(context, found.ID, stackOf(found));
};

export const tasks: Rule =
  ({ permissions, view }) =>
  (document: { readonly ID: string }) =>
    visiblePart(permissions, stackOfTaskId(view(), document.ID), document);

export const task: Rule = (context) => {
  const { ID } = findNewestTask(context.view(), context.exchange.param('id'));
  return pin(context, ID, stackOfTaskId(context.view(), ID));
};

export function payloads(table: 'secret' | 'config'): Rule {
  return ({ permissions }) =>
    (document: { readonly Spec: SecretSpec }) => {
      const stack = stackOf(document);
      if (permissions.operates(stack) || permissions.allows(`${table}:${document.Spec.Name}`)) return document;
      return permissions.views(stack) ? { ...document, Spec: { ...document.Spec, Data: undefined } } : undefined;
    };
}

export const networks: Rule =
  ({ permissions }) =>
  (network: Labeled) =>
    permissions.views(network.Labels?.[STACK_LABEL]) || permissions.allows(`network:${network.Name}`)
      ? network
      : undefined;

function visibleVolume(permissions: Permissions, found: Labeled): Labeled | undefined {
  return permissions.views(found.Labels?.[STACK_LABEL])
    ? { ...found, Options: redactValues(found.Options) }
    : undefined;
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
    Volumes: (document.Volumes ?? []).flatMap((found) => visibleVolume(permissions, found) ?? []),
  });

export const images: Rule = ({ permissions }) =>
  permissions.allows('images') ? undefined : (image: unknown) => visiblePart(permissions, undefined, image);

export const containers: Rule =
  ({ permissions, view }) =>
  (entry: Labeled) =>
    visiblePart(permissions, stackOfServiceId(view(), entry.Labels?.[SERVICE_ID_LABEL]), entry);

/** Locates the container of a request, and requires that the user sees its stack. */
export async function locateVisible({ exchange, permissions, view, locator }: RuleContext): Promise<{
  readonly location: ContainerLocation | undefined;
  readonly stack: string | undefined;
}> {
  const location = await locator.locate(exchange).catch((error: unknown) => {
    if (!(error instanceof RucheError && error.code === 'not-a-container')) throw error;
    // This error suggests the names of tasks.
    const [named] = view().byName('service', exchange.param('id').split('.')[0] ?? '');
    throw permissions.views(named && stackOf(named)) ? error : hidden(exchange);
  });
  const stack = location?.task && stackOfTaskId(view(), location.task.id);
  if (!permissions.views(stack)) throw hidden(exchange);
  return { location, stack };
}

export const container: Rule = async (context) => {
  const { location, stack } = await locateVisible(context);
  const isOperator = location?.task !== undefined && context.permissions.operates(stack);
  return isOperator || isStreamingEndpoint(context.exchange.route) ? undefined : redact;
};

export const processes: Rule = (context) => {
  // `ps` runs on the node, and its options can print the environment.
  if (/^(ps_args=)?$/.test(context.exchange.target.query)) return container(context);
  throw denied('options for ps require the admin role or the privilege containers');
};

export const swarm: Rule = () => (document: object) => ({ ...document, JoinTokens: undefined });

/** The warnings name the networks of all stacks. */
export const info: Rule = ({ permissions }) =>
  permissions.viewsAllStacks ? undefined : (document: object) => ({ ...document, Warnings: null });

export const status: Rule =
  ({ permissions }) =>
  (document: ClusterStatus): ClusterStatus => ({
    ...document,
    Services: {
      ...document.Services,
      Unconverged: document.Services.Unconverged.filter(({ Service }) => permissions.views(Service.Stack)),
    },
    Rollouts: document.Rollouts.filter(({ Stack }) => permissions.views(Stack)),
    Warnings: document.Warnings.filter(({ Stack }) => permissions.views(Stack)),
  });

export const clusterUsage: Rule =
  ({ permissions, view }) =>
  (usage: ClusterUsage): ClusterUsage => ({
    ...usage,
    Services: usage.Services.filter(({ ID }) => permissions.views(stackOfServiceId(view(), ID))),
  });

export const nodeUsage: Rule =
  ({ permissions, view }) =>
  (usage: NodeUsage): NodeUsage => ({
    ...usage,
    Tasks: usage.Tasks.filter(({ ID }) => permissions.views(stackOfTaskId(view(), ID))),
  });

export const drainPreview: Rule =
  ({ permissions, view }) =>
  (effect: DrainEffect) =>
    permissions.views(stackOfServiceId(view(), effect.ServiceID)) ? effect : undefined;
