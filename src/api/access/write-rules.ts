/** The rules for changes and for entering containers. They check both the stored and the submitted object. */

import { formatList } from '../../base/index.ts';
import { stackOf } from '../../control/index.ts';
import {
  advise,
  canonicalServiceSpec,
  checkLabelIsKnown,
  type Explanation,
  equalCanonical,
  execCreateSchema,
  type Meta,
  networkCreateSchema,
  Permissions,
  type Privilege,
  presentServiceSpec,
  registryOf,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
  secretSpecSchema,
  updatePolicy,
} from '../../model/index.ts';
import { apiError } from '../errors.ts';
import { MAX_DATA_BODY_BYTES, MAX_SPEC_BYTES, readDocument } from '../http/body.ts';
import { denied } from '../http/errors.ts';
import { parseVersionParam } from '../http/query.ts';
import { subjectOf } from '../lookup/locator.ts';
import { findNetwork } from '../lookup/networks.ts';
import { findObject } from '../lookup/objects.ts';
import { hidden } from './filters.ts';
import { principalOf } from './identity.ts';
import {
  networkRequirements,
  olderSpecRequirements,
  payloadRequirements,
  type Requirement,
  serviceRequirements,
} from './privileges.ts';
import { locateVisible, pin } from './read-rules.ts';
import { MAX_REQUEST_BYTES, readServiceSpec, registryCredentials } from './requests.ts';
import type { Guard, RuleContext } from './rule-context.ts';
import { requireHardenedRunc } from './runtime-rules.ts';

type Named = Pick<ServiceSpec, 'Name' | 'Labels'>;

/** What the checks of a spec need to know. */
export type Authority = Pick<RuleContext, 'permissions' | 'view' | 'visible'>;

/** Rules call this before they read a body, so that a viewer cannot make a manager buffer and decode one. */
export function requireOperator({ permissions }: Authority): void {
  if (!permissions.operatesAnyStack) throw denied('this request requires the operator role');
}

/** Requires the operator role for the stack of a spec, and everything that the spec needs beyond that role. */
export function check(
  context: Authority,
  what: string,
  Spec: Named,
  requirements: Iterable<Requirement> = [],
): undefined {
  const { permissions } = context;
  const stack = stackOf({ Spec });
  requireOperator(context);
  if (!permissions.operates(stack))
    throw denied(
      stack === undefined
        ? advise`${what} belongs to no stack; use ${{ Kind: 'deploy' }}, or set the label ${STACK_LABEL} to one of your stacks`
        : `you are not an operator of stack ${stack}`,
    );
  const missing = new Set<Privilege>();
  for (const requirement of requirements) {
    if (typeof requirement !== 'string')
      throw denied(`${what} sets ${requirement.field}, which requires the admin role`);
    if (!permissions.allowsIn(stack, requirement)) missing.add(requirement);
  }
  // No privilege helps with a misspelled label, so the request fails with the error that an administrator would get.
  for (const privilege of missing)
    if (privilege.startsWith('label:')) checkLabelIsKnown(privilege.slice('label:'.length));
  if (missing.size > 0)
    throw denied(
      advise`${what} requires privileges that you lack (${formatList([...missing])})${adviseOnGrant(permissions, stack, [...missing])}`,
    );
}

/**
 * The command replaces the user's grant, so it repeats the scope and the present privileges. They must be those of the
 * user and not those of a limited token, or the command would take the others away.
 */
function adviseOnGrant({ owner }: Permissions, stack: string | undefined, needed: readonly Privilege[]): Explanation {
  if (owner === undefined) return '; ask an administrator to grant them';
  const ofOwner = new Permissions(owner.Grants);
  const missing = needed.filter((privilege) => !ofOwner.allowsIn(stack, privilege));
  const grant = ofOwner.operatorGrant(stack);
  if (grant === undefined || missing.length === 0) return '';
  const { Stack, PreviewsOnly, Allow = [] } = grant;
  const scope = { ...(Stack !== undefined && { Stack }), ...(PreviewsOnly && { PreviewsOnly }) };
  return advise`; an administrator can add them with: ${{ Kind: 'grant-privileges', User: owner.Name, ...scope, Allow: [...Allow, ...missing] }}`;
}

/** Like `check`. It also keeps operators from taking the names that other stacks refer to. */
export function checkNew(
  context: Authority,
  what: string,
  Spec: Named,
  requirements: Iterable<Requirement>,
): undefined {
  check(context, what, Spec, requirements);
  const prefix = `${stackOf({ Spec })}_`;
  if (!context.permissions.operates(undefined) && !Spec.Name?.startsWith(prefix))
    throw denied(`the name of ${what} must start with ${prefix}`);
}

interface CheckedObject {
  readonly what: string;
  readonly Spec: Named;
  readonly requirements: readonly Requirement[];
  readonly isNew: boolean;
}

/** Checks the objects of one stack. One error names the missing privileges of all, so that an administrator is asked only once. */
export function checkAll(context: Authority, stack: string, objects: readonly CheckedObject[]): void {
  const isMissing = (each: Requirement) => typeof each === 'string' && !context.permissions.allowsIn(stack, each);
  const lacking = objects.filter(({ requirements }) => requirements.some(isMissing));
  // No privilege helps with a field that needs the admin role, so its own error comes first.
  const needsAdmin = objects.find(({ requirements }) => requirements.some((each) => typeof each !== 'string'));
  if (needsAdmin !== undefined) check(context, needsAdmin.what, needsAdmin.Spec, needsAdmin.requirements);
  if (lacking.length > 1) {
    const all = lacking.flatMap(({ requirements }) => requirements);
    check(context, `stack ${stack}`, { Labels: { [STACK_LABEL]: stack } }, all);
  }
  for (const { what, Spec, requirements, isNew } of objects)
    (isNew ? checkNew : check)(context, what, Spec, requirements);
}

/** Checks a spec that is already stored. */
export function checkService(context: Authority, what: string, spec: ServiceSpec): undefined {
  check(context, what, spec, serviceRequirements(context, spec, false, spec));
}

function findStored<T extends 'service' | 'secret' | 'config'>(context: RuleContext, table: T) {
  return pin(context, (view, id) => findObject(view, table, id));
}

/** The handler commits only at the client's version. That must be the version that was checked. */
function checkVersion({ exchange }: RuleContext, table: 'service' | 'secret' | 'config', stored: Meta): undefined {
  if (parseVersionParam(exchange.query, table) !== stored.Version.Index) throw apiError('update-out-of-sequence');
}

async function submittedService({ exchange }: RuleContext): Promise<ServiceSpec> {
  return canonicalServiceSpec(await readServiceSpec(exchange), exchange.apiMinor);
}

export const createService: Guard = async (context) => {
  requireOperator(context);
  const spec = await submittedService(context);
  checkNew(context, 'the service', spec, serviceRequirements(context, spec));
  return requireHardenedRunc(context);
};

export const updateService: Guard = async (context) => {
  // The stored service is checked again after the body has arrived, because it may change in the meantime.
  check(context, 'the current spec of the service', findStored(context, 'service').Spec);
  const submitted = await submittedService(context);
  const stored = findStored(context, 'service');
  checkService(context, 'the current spec of the service', stored.Spec);
  check(context, 'the service', submitted, serviceRequirements(context, submitted, false, stored.Spec));
  const { PreviousSpec: previous } = stored;
  if (context.exchange.query.get('rollback') === 'previous' && previous !== undefined) {
    const what = 'the previous spec of the service';
    checkService(context, what, previous);
    check(context, what, previous, olderSpecRequirements(previous, stored.Spec));
  } else {
    checkRegistry(context, stored, submitted);
    checkAutomaticRollback(context, stored, submitted);
    if (changesContainer(stored.Spec, submitted)) requireHardenedRunc(context);
  }
  return checkVersion(context, 'service', stored);
};

/** Compares the specs as a client sees them, without the fields that only managers set. */
function changesContainer(stored: ServiceSpec, submitted: ServiceSpec): boolean {
  const containerOf = ({ TaskTemplate: { ContainerSpec = {} } = {} }: ServiceSpec) =>
    presentServiceSpec({ TaskTemplate: { ContainerSpec } });
  return !equalCanonical(containerOf(stored), containerOf(submitted));
}

/** An update can keep the previous spec as its rollback target, and an operator can make an update fail on purpose. */
export function checkAutomaticRollback(context: Authority, { PreviousSpec }: Service, submitted: ServiceSpec): void {
  if (PreviousSpec === undefined || !canRunPreviousSpec(submitted)) return;
  const what = hasCanary(submitted)
    ? 'the replicas beside a canary can run the previous spec (make this update without a canary), which'
    : 'the failure action rollback can restore the previous spec (use pause for this update), which';
  check(context, what, PreviousSpec, serviceRequirements(context, PreviousSpec, true, PreviousSpec));
}

const hasCanary = (spec: ServiceSpec) => spec.Labels?.['ruche.update.canary'] !== undefined;

/** Reports whether an update to this spec can start tasks of the previous one without a further request. */
export function canRunPreviousSpec(spec: ServiceSpec): boolean {
  return hasCanary(spec) || updatePolicy(spec).failureAction === 'rollback';
}

/** An update keeps the stored registry credentials, which may be someone else's. They must not go to another registry. */
function checkRegistry(
  { exchange }: RuleContext,
  { Spec, PreviousSpec, Internal }: Service,
  submitted: ServiceSpec,
): void {
  const [kept, source] =
    exchange.query.get('registryAuthFrom') === 'previous-spec'
      ? [Internal.PreviousCredentials, PreviousSpec]
      : [Internal.Credentials, Spec];
  if (kept !== undefined && registryCredentials(exchange) === undefined && registryOf(source) !== registryOf(submitted))
    throw denied('the service has credentials for another registry; replace them with --with-registry-auth');
}

/** A promotion spreads the current spec of a service, and an abort restores its previous one. */
export const decideCanary: Guard = (context) => {
  const stored = findStored(context, 'service');
  checkService(context, 'the current spec of the service', stored.Spec);
  if (stored.PreviousSpec !== undefined) checkService(context, 'the previous spec of the service', stored.PreviousSpec);
  return checkVersion(context, 'service', stored);
};

/** A restart is an update to the stored spec, so it can end in a rollback. */
export const restartService: Guard = (context) => {
  const stored = findStored(context, 'service');
  checkService(context, 'the current spec of the service', stored.Spec);
  checkAutomaticRollback(context, stored, stored.Spec);
  return checkVersion(context, 'service', stored);
};

/** Requires everything that creating the stored service would. */
export const operateService: Guard = (context) =>
  checkService(context, 'the service', findStored(context, 'service').Spec);

/** The handler calls `authorizeRun`, because the service can change until the run is stored. */
export const runService: Guard = async (context) => {
  await operateService(context);
  // The gate checks the grants again after the rule, so that a slow body cannot outlast a revocation.
  await context.exchange.readBody(MAX_REQUEST_BYTES);
  return requireHardenedRunc(context);
};

export const createPayload: Guard = async (context) => {
  requireOperator(context);
  const spec = await readDocument(context.exchange, secretSpecSchema, MAX_DATA_BODY_BYTES);
  return checkNew(context, `the ${context.exchange.route.resource}`, spec, payloadRequirements(spec));
};

export function updatePayload(table: 'secret' | 'config'): Guard {
  return async (context) => {
    check(context, `the ${table}`, findStored(context, table).Spec);
    const submitted = await readDocument(context.exchange, secretSpecSchema, MAX_DATA_BODY_BYTES);
    const stored = findStored(context, table);
    for (const spec of [stored.Spec, submitted]) check(context, `the ${table}`, spec);
    return checkVersion(context, table, stored);
  };
}

export function removePayload(table: 'secret' | 'config'): Guard {
  return (context) => check(context, `the ${table}`, findStored(context, table).Spec);
}

export const createNetwork: Guard = async (context) => {
  requireOperator(context);
  const spec = await readDocument(context.exchange, networkCreateSchema, MAX_SPEC_BYTES);
  if (spec.Driver === 'overlay' || spec.Scope === 'swarm' || spec.Ingress)
    return checkNew(context, 'the network', spec, networkRequirements(spec));
  if (context.permissions.allows('containers')) return undefined;
  throw denied('a local network requires the admin role or the privilege containers; use --driver overlay');
};

export const removeNetwork: Guard = (context) => {
  const { exchange, permissions, view, visible } = context;
  const network = findNetwork(visible(), exchange.param('id'));
  if (network === undefined) {
    // The handler prefers any swarm network to a local one.
    if (permissions.allows('containers') && findNetwork(view(), exchange.param('id')) === undefined) return undefined;
    throw hidden(exchange);
  }
  exchange.replaceParam('id', network.ID);
  return check(context, 'the network', network.Spec, networkRequirements(network.Spec));
};

export const enterContainer: Guard = async (context) => {
  const { exchange } = context;
  const { location } = await locateVisible(context);
  if (location === undefined) throw hidden(exchange);
  const view = context.view();
  const task = view.get('task', location.task?.id ?? '');
  const service = task && view.get('service', task.ServiceID);
  const template = task && view.template(task.ServiceID, task.Internal.SpecVersion);
  if (service === undefined || template === undefined)
    throw denied('a container without a service requires the admin role or the privilege containers');
  checkService(context, 'the service', service.Spec);
  // The task may still run an earlier spec.
  const Labels = template.ServiceLabels ?? {};
  checkService(context, 'the task', { Labels, TaskTemplate: template.Spec, EndpointSpec: template.EndpointSpec ?? {} });
  // Inspecting a container reveals the IDs of its exec instances, which may be privileged.
  const principal = exchange.identity && principalOf(exchange.identity);
  if (subjectOf(exchange.route) === 'exec' && location.principal !== principal)
    throw denied('the exec instance belongs to another user');
  return undefined;
};

export const createExec: Guard = async (context) => {
  await enterContainer(context);
  const { Privileged } = await readDocument(context.exchange, execCreateSchema, MAX_SPEC_BYTES);
  if (Privileged) throw denied('--privileged requires the admin role or the privilege containers');
  return enterContainer(context);
};
