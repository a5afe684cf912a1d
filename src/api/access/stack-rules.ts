/**
 * The rules for stacks. A rule checks only the role. The specs that a request would write are known once it has been
 * resolved against the store, so its handler passes them to the `authorize` functions in the step that commits.
 */

import {
  contentOf,
  mayKeepPreviousSpec,
  type ProposedRevision,
  servicesOfStack,
  stackOf,
  visibleView,
} from '../../control/index.ts';
import {
  canonicalNetworkSpec,
  type Network,
  type NetworkSpec,
  type Permissions,
  type RevisionContent,
  type Service,
  stackId,
  stackOfClone,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { MAX_STACK_BYTES } from '../http/body.ts';
import { denied } from '../http/errors.ts';
import { checkStackClaims } from '../manager/stack-claims.ts';
import { checkStackLimits } from '../manager/stack-limits.ts';
import { checkAuthors } from './author-rules.ts';
import { hidden, redact, redactForViewer } from './filters.ts';
import { checkKeptUpload } from './image-rules.ts';
import { checkPreviewRights, type StackWrites } from './preview-rules.ts';
import { networkRequirements, olderSpecRequirements, payloadRequirements, serviceRequirements } from './privileges.ts';
import type { Rule, V1Rule } from './rule-context.ts';
import { requireHardenedRunc } from './runtime-rules.ts';
import { type Authority, canRunPreviousSpec, check, checkAll, checkNew, checkService } from './write-rules.ts';

export const list: V1Rule<'GET /stacks'> =
  ({ permissions }) =>
  (stack) =>
    permissions.views(stackOfClone(stack.Name) ?? stack.Name) ? stack : undefined;

export const listTrashed: V1Rule<'GET /trashed-stacks'> =
  ({ permissions }) =>
  (stack) =>
    permissions.operates(stack.Name) ? stack : undefined;

export const read: Rule = ({ permissions, exchange }) => {
  const name = exchange.param('name');
  if (!permissions.views(name)) throw hidden(exchange);
  return permissions.operates(name) ? undefined : (document: object) => redact(document);
};

/** Of the documents of a stack, only a revision has specs. */
export const readRevision: Rule = (context) => (read(context) === undefined ? undefined : redactForViewer);

export const change: Rule = async ({ permissions, exchange }) => {
  const name = exchange.param('name');
  if (!permissions.operates(name)) throw denied(`you are not an operator of stack ${name}`);
  // The gate checks the grants again after the rule, so that a slow body cannot outlast a revocation.
  await exchange.readBody(MAX_STACK_BYTES);
  return undefined;
};

/**
 * Checks the networks that a revision would create. This comes before the revision is resolved, because the errors of a
 * creation describe the subnets of the cluster.
 */
export function authorizeNetworks(
  view: View,
  permissions: Permissions | undefined,
  specs: readonly NetworkSpec[],
): void {
  if (permissions === undefined || permissions.isAdmin) return;
  for (const spec of specs.map((requested) => canonicalNetworkSpec(requested)))
    if (!view.byName('network', spec.Name ?? '').some(({ Spec }) => Spec.Name === spec.Name))
      checkNew(authorityOf(view, permissions), `network ${spec.Name}`, spec, networkRequirements(spec));
}

/**
 * Checks everything that the deployment of a proposed revision can write or remove, as the Docker API would check each request.
 * That includes unchanged services, because the deployment and its rollback may have to write them.
 *
 * @param view The store without the proposed revision's preparations.
 * @param fallback The revision that an automatic rollback would restore. A user can make a deployment fail on purpose.
 */
export function authorizeProposedRevision(
  view: View,
  permissions: Permissions | undefined,
  proposed: ProposedRevision,
  fallback: RevisionContent | undefined,
): void {
  const { stack, content } = proposed;
  const live = servicesOfStack(view, stack);
  // A rollback restores the images that its specs ran, or else it resolves their tags again.
  if (proposed.origin === 'deploy')
    for (const { Spec, Pin } of content.Services) {
      const service = live.get(Spec.Name ?? '');
      if (service !== undefined) checkKeptUpload(proposed.view, service, Spec, { pin: Pin });
    }
  if (permissions !== undefined && !permissions.isAdmin) checkOperator(view, permissions, proposed, fallback);
  if (proposed.origin !== 'removal') checkPreviewRights(proposed.view, stack, writesOf(view, proposed));
  checkAuthors(view, proposed);
}

/** @param view The store without the proposed revision's preparations. */
function writesOf(view: View, proposed: ProposedRevision): StackWrites {
  const { Services, Networks, Payloads } = proposed.content;
  // A deployment creates secrets and configs, or changes their labels.
  const written = Payloads.filter(({ Kind, ID }) => view.get(Kind, ID)?.Spec !== proposed.view.get(Kind, ID)?.Spec);
  return {
    services: Services.map(({ Spec }) => Spec),
    networks: Networks.flatMap(({ Spec }) => Spec ?? []),
    payloads: written.flatMap(({ Kind, ID }) => proposed.view.get(Kind, ID)?.Spec ?? []),
  };
}

function checkOperator(
  view: View,
  permissions: Permissions,
  proposed: ProposedRevision,
  fallback: RevisionContent | undefined,
): void {
  const { stack, content } = proposed;
  const live = servicesOfStack(view, stack);
  const authority = authorityOf(proposed.view, permissions);
  if (proposed.origin === 'deploy') requireHardenedRunc(authority);
  const services = content.Services.map(({ Spec }) => {
    // The spec is in its stored form, so it says itself which of its container labels take effect.
    const current = live.get(Spec.Name ?? '')?.Spec;
    const requirements = [
      ...serviceRequirements(authority, Spec, false, Spec),
      ...olderSpecRequirements(Spec, current),
    ];
    return { what: `service ${Spec.Name}`, Spec, requirements, isNew: current === undefined };
  });
  const payloads = content.Payloads.flatMap(({ Kind, ID, Name }) => {
    const { Spec } = (view.get(Kind, ID) === undefined ? proposed.view.get(Kind, ID) : undefined) ?? {};
    if (Spec === undefined) return [];
    return { what: `${Kind} ${Name}`, Spec, requirements: [...payloadRequirements(Spec)], isNew: true };
  });
  checkAll(authority, stack, [...services, ...payloads]);
  for (const { Spec } of droppedNetworks(view, proposed, fallback))
    check(authority, `network ${Spec.Name}`, Spec, networkRequirements(Spec));
  const specsOf = (services: Iterable<Pick<Service, 'Spec'>>) => Array.from(services, ({ Spec }) => Spec);
  checkStackLimits(proposed.view, specsOf(live.values()), specsOf(content.Services));
  authorizeRollback(view, permissions, stack, fallback);
  checkPreviousSpecs(authorityOf(view, permissions), live, content);
  checkStackClaims(view, permissions, stack, specsOf(content.Services));
}

/** Returns the networks that the cleanup after a successful deployment would remove. */
function droppedNetworks(
  view: View,
  { stack, origin, content }: ProposedRevision,
  fallback: RevisionContent | undefined,
): Network[] {
  const networks = [...view.find('network', 'stack', stack)];
  if (origin === 'removal') return networks;
  const stored = view.get('stack', stackId(stack));
  const kept = stored?.History.flatMap((record) => contentOf(view, stored, record.Number).Networks) ?? [];
  const earlier = [...kept, ...(fallback?.Networks ?? [])];
  const managed = new Set(earlier.filter(({ Spec }) => Spec !== undefined).map(({ ID }) => ID));
  const dropped = managed.difference(new Set(content.Networks.map(({ ID }) => ID)));
  const isShared = ({ ID }: Network) =>
    [...view.find('service', 'network', ID)].some((user) => stackOf(user) !== stack);
  return networks.filter((network) => dropped.has(network.ID) && !isShared(network));
}

/** Checks the live services of a stack, which a deployment or a rollback overwrites, and the revision to return to. */
export function authorizeRollback(
  view: View,
  permissions: Permissions | undefined,
  stack: string,
  fallback: RevisionContent | undefined,
): void {
  if (permissions === undefined || permissions.isAdmin) return;
  const authority = authorityOf(view, permissions);
  const live = servicesOfStack(view, stack);
  for (const [name, { Spec }] of live) checkService(authority, `the current spec of service ${name}`, Spec);
  for (const { Spec } of fallback?.Services ?? []) {
    const what = `a rollback can restore an earlier spec of service ${Spec.Name}, which`;
    check(authority, what, Spec, serviceRequirements(authority, Spec, true, Spec));
  }
  if (fallback !== undefined) checkPreviousSpecs(authority, live, fallback);
}

/** Checks the previous specs that the services can return to on their own while `content` is written to them. */
function checkPreviousSpecs(authority: Authority, live: ReadonlyMap<string, Service>, content: RevisionContent): void {
  for (const { Spec } of content.Services) {
    const service = live.get(Spec.Name ?? '');
    const previous = service?.PreviousSpec;
    if (service === undefined || previous === undefined) continue;
    if (!canRunPreviousSpec(Spec) || !mayKeepPreviousSpec(authority.view(), service)) continue;
    const what = `the last update of service ${Spec.Name} is unfinished, so a canary or the failure action rollback can run its previous spec, which`;
    check(authority, what, previous, serviceRequirements(authority, previous, true, previous));
  }
}

/** A variable can reach every service of its stack, and even its removal changes them. */
export function authorizeVariables(view: View, permissions: Permissions | undefined, stack: string): void {
  authorizeRollback(view, permissions, stack, undefined);
}

/** A one-off task has the privileges of its service, so it requires what creating that service would. */
export function authorizeRun(view: View, permissions: Permissions | undefined, { Spec }: Service): void {
  if (permissions !== undefined && !permissions.isAdmin)
    checkService(authorityOf(view, permissions), 'the service', Spec);
}

export function authorityOf(view: View, permissions: Permissions): Authority {
  return { permissions, view: () => view, visible: () => visibleView(view, permissions) };
}
