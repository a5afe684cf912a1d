/** Validates the request of `ruche deploy`, before any other object is consulted. */

import { sanitizeLine } from '../../../../../base/index.ts';
import {
  acceptConfigSpec,
  acceptSecretSpec,
  acceptSpecBeforeImageVolumes,
  advise,
  type CheckoutRecord,
  COMMIT_ID,
  type ConfigSpec,
  checkLabels,
  conflictResolutions,
  dependencyConditions,
  hostClaims,
  isJob,
  isScheduled,
  type NetworkSpec,
  nameKey,
  OFF,
  type PullPolicy,
  parentStackOf,
  parseBackupInterval,
  protectionLabels,
  pullPolicies,
  type RevisionService,
  type RevisionSource,
  type ServiceDependency,
  type ServiceSpec,
  STACK_LABEL,
  STACK_NAME,
  type StackProtection,
  type StackRequest,
} from '../../../../../model/index.ts';
import { about, invalidStack } from '../../revisions/errors.ts';
import { nameOfSpec, stackOfSpec } from '../../revisions/lookup.ts';

/** The largest number of objects of each kind in a request. The Compose loader has the same limit for services. */
const MAX_OBJECTS = { service: 500, network: 100, secret: 500, config: 500 } as const;

/**
 * The largest number of pairs of a host name and a path in a request. Each is checked against the other routes of its
 * host name.
 */
const MAX_HOST_CLAIMS = 2_000;

/** Limits the subject and the branch of a commit, because each step of a deployment writes the whole history. */
const MAX_SOURCE_CHARACTERS = 100;

/** A request that has passed the checks that need no other object. Its specs still refer to objects by name. */
export interface AcceptedRequest {
  readonly stack: string;
  /**
   * The requested services. The API may add the `Pin` of a service after resolving its image tag, but clients cannot
   * send one.
   */
  readonly services: readonly RevisionService[];
  /** The pull policy of each service, by the service's name. */
  readonly pullPolicies: ReadonlyMap<string, PullPolicy>;
  /** The names of the services whose images the project builds. */
  readonly built: ReadonlySet<string>;
  /** Whether the request names only some services, so that the stack's other services stay. */
  readonly isPartial: boolean;
  /** The names of the project's services that the request leaves out, and that stay even if it is not partial. */
  readonly unselected: ReadonlySet<string>;
  readonly checkout: CheckoutRecord | undefined;
  readonly source: RevisionSource | undefined;
  readonly networks: readonly NetworkSpec[];
  readonly payloads: { readonly secret: readonly ConfigSpec[]; readonly config: readonly ConfigSpec[] };
}

/** Reports whether a live service stays as it is if the request does not list it. Otherwise, it is removed. */
export function keepsService({ isPartial, unselected }: AcceptedRequest, name: string): boolean {
  return isPartial || unselected.has(name);
}

/**
 * Validates each spec of a request as the Docker API does. It yields after each object, so that the caller can let
 * other work run.
 *
 * @throws {RucheError} The error of the first invalid object, with its name.
 */
export function* acceptStackRequest(stack: string, request: StackRequest): Generator<undefined, AcceptedRequest> {
  const { Services = [], Networks = [], Secrets = [], Configs = [] } = request;
  if (!STACK_NAME.test(stack))
    throw invalidStack(
      'a stack name has up to 63 letters, digits, "_", "." and "-", and starts with a letter or digit',
    );
  // Refuse an empty request, because a deployment removes the services that it does not list.
  if (Services.length === 0)
    throw invalidStack(advise`the request has no services; use "${{ Kind: 'remove-stack', Stack: stack }}" instead`);
  if (request.FileConflicts !== undefined && !conflictResolutions.includes(request.FileConflicts))
    throw invalidStack(`FileConflicts must be one of ${conflictResolutions.join(', ')}`);
  if (request.Rehearse !== undefined && !['always', 'risky'].includes(request.Rehearse))
    throw invalidStack('Rehearse must be always or risky');
  if (request.Protection !== undefined) checkProtection(stack, request.Protection);
  checkMembers(
    stack,
    'service',
    Services.map(({ Spec = {} }) => Spec),
  );
  checkMembers(stack, 'network', Networks);
  checkMembers(stack, 'secret', Secrets);
  checkMembers(stack, 'config', Configs);

  const services = new Map<string, RevisionService>();
  const policies = new Map<string, PullPolicy>();
  let claimCount = 0;
  for (const { Spec: requested = {}, DependsOn = [], RegistryAuth, PullPolicy = 'always' } of Services) {
    const name = nameOfSpec(requested);
    const service = about(`service ${name}`, () => ({
      Spec: acceptSpecBeforeImageVolumes(withNamesAsIds(requested)),
      DependsOn: acceptDependencies(DependsOn, services),
      ...(RegistryAuth && { Credentials: { RegistryAuth } }),
    }));
    if (service.Spec.Networks !== undefined) throw invalidStack(`service ${name}: move Networks into TaskTemplate`);
    if (!pullPolicies.includes(PullPolicy))
      throw invalidStack(`service ${name}: the pull policy must be one of ${pullPolicies.join(', ')}`);
    claimCount += hostClaims(service.Spec).length;
    if (claimCount > MAX_HOST_CLAIMS)
      throw invalidStack(`the routes of a stack may have at most ${MAX_HOST_CLAIMS} pairs of a host name and a path`);
    services.set(name, service);
    policies.set(name, PullPolicy);
    yield;
  }
  const payloads = {
    secret: Secrets.map((spec) => about(`secret ${spec.Name}`, () => acceptSecretSpec(spec))),
    config: Configs.map((spec) => about(`config ${spec.Name}`, () => acceptConfigSpec(spec))),
  };
  const built = new Set(Services.filter(({ IsBuilt }) => IsBuilt).map(({ Spec = {} }) => nameOfSpec(Spec)));
  return {
    stack,
    services: [...services.values()],
    built,
    isPartial: request.Partial === true,
    unselected: new Set(request.Unselected),
    pullPolicies: policies,
    checkout: request.Checkout,
    source: request.Source && acceptSource(request.Source),
    networks: Networks,
    payloads,
  };
}

function checkProtection(stack: string, { Standby, Snapshots, Backup, Drill }: StackProtection): void {
  if (parentStackOf(stack) !== undefined) throw invalidStack('a preview has no standby, snapshots or backups');
  const { standby, snapshots, backup } = protectionLabels;
  for (const [label, value] of [
    [standby, Standby],
    [snapshots, Snapshots],
    [backup, Backup],
    ['ruche.backup.drill', Drill],
  ] as const)
    if (value) about('x-ruche', () => checkLabels({ [label]: value }, 'service'));
  if (parseBackupInterval(Backup) !== undefined && Snapshots === OFF)
    throw invalidStack(`x-ruche: "backup: ${Backup}" needs snapshots; remove "snapshots: off", or use "@daily"`);
}

function acceptSource({ Commit = '', Subject, Branch, IsDirty }: RevisionSource): RevisionSource {
  if (!COMMIT_ID.test(Commit)) throw invalidStack('Source.Commit must be the full ID of a commit');
  const shorten = (text: string) => sanitizeLine(text.slice(0, MAX_SOURCE_CHARACTERS)).toWellFormed();
  return {
    Commit,
    ...(Subject && { Subject: shorten(Subject) }),
    ...(Branch && { Branch: shorten(Branch) }),
    ...(IsDirty && { IsDirty }),
  };
}

function checkMembers(
  stack: string,
  kind: keyof typeof MAX_OBJECTS,
  specs: readonly Pick<ServiceSpec, 'Name' | 'Labels'>[],
): void {
  if (specs.length > MAX_OBJECTS[kind]) throw invalidStack(`a stack may have at most ${MAX_OBJECTS[kind]} ${kind}s`);
  const names = new Set<string>();
  for (const spec of specs) {
    const { Name = '' } = spec;
    if (stackOfSpec(spec) !== stack) throw invalidStack(`${kind} ${Name} needs the label ${STACK_LABEL}=${stack}`);
    if (names.has(nameKey(Name))) throw invalidStack(`${kind} ${Name} is listed twice`);
    names.add(nameKey(Name));
  }
}

/**
 * Fills in names as placeholder IDs, because validation requires IDs. The real ones are looked up in the store later.
 */
function withNamesAsIds(spec: ServiceSpec): ServiceSpec {
  const container = spec.TaskTemplate?.ContainerSpec;
  if (container === undefined) return spec;
  const Secrets = (container.Secrets ?? []).map((secret) => ({ ...secret, SecretID: secret.SecretName ?? '' }));
  const Configs = (container.Configs ?? []).map((config) => ({ ...config, ConfigID: config.ConfigName ?? '' }));
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: { ...container, Secrets, Configs } } };
}

type RequestedDependencies = NonNullable<NonNullable<StackRequest['Services']>[number]['DependsOn']>;

/**
 * Validates the dependencies of a service. A service can depend only on those that come before it in the request, so
 * there are no cycles.
 */
function acceptDependencies(
  requested: RequestedDependencies,
  earlier: ReadonlyMap<string, RevisionService>,
): ServiceDependency[] {
  if (requested.length > earlier.size) throw invalidStack('each dependency must be a different, earlier service');
  return requested.map(({ Service = '', Condition = 'started', Optional, Restart }) => {
    const other = earlier.get(Service);
    if (other === undefined) throw invalidStack(`its dependency ${Service} must be an earlier service of the request`);
    if (!dependencyConditions.includes(Condition))
      throw invalidStack(`the condition of a dependency must be one of ${dependencyConditions.join(', ')}`);
    if (Condition === 'completed' && !isJob(other.Spec))
      throw invalidStack(`its dependency ${Service} never completes, because it is not a job`);
    if (isScheduled(other.Spec))
      throw invalidStack(`its dependency ${Service} has a schedule, so a deployment does not run it`);
    return { Service, Condition, ...(Optional && { Optional }), ...(Restart && { Restart }) };
  });
}
