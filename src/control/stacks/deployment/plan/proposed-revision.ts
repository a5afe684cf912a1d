/**
 * Turns a request into a proposed revision. A revision is one complete version of a stack: the specs of its services,
 * and the networks, secrets and configs that they use.
 */
import {
  type Author,
  acceptContainerLabels,
  type CheckoutRecord,
  desiredReplicas,
  equalCanonical,
  haveSameContainers,
  type ImagePin,
  imageReferenceOf,
  isMutableReference,
  isPredefinedNetwork,
  type Network,
  type NetworkSpec,
  type PayloadKind,
  type Permissions,
  pinDigest,
  pinOf,
  type RevisionContent,
  type RevisionInputs,
  type RevisionNetwork,
  type RevisionOrigin,
  type RevisionPayload,
  type RevisionService,
  type RevisionSource,
  registryOf,
  routeSecretNames,
  type Service,
  type ServiceSpec,
  type StoredStack,
  type TakenSnapshot,
  taskNetworks,
} from '../../../../model/index.ts';
import type { Transaction, View } from '../../../../store/index.ts';
import { controlError } from '../../../errors.ts';
import { StagedView } from '../../../runtime/staged-view.ts';
import type { WriteContext } from '../../../runtime/write-context.ts';
import { type Finding, findingsAbout, warningsAbout } from '../../../runtime/write-context.ts';
import { isReplaced, type Payload, payloadsOf, successorOf } from '../../../services/rotated/index.ts';
import {
  acceptSwarmNetwork,
  findNetworkExact,
  markClaims,
  networkCreation,
  withUserNamespace,
} from '../../../services/writes/index.ts';
import { keepDeclaredLocations, keepImplicitVolumes } from '../../../volumes/records/index.ts';
import { hasPin, specFor } from '../revisions/compare.ts';
import { about, invalidStack } from '../revisions/errors.ts';
import {
  baseRevision,
  contentOf,
  deployedReplicas,
  nameOfSpec,
  servicesOfStack,
  sourceOf,
  stackOfSpec,
} from '../revisions/lookup.ts';
import { chooseVersion, versionsByName } from '../revisions/payload-versions.ts';
import { describePartialHandover } from '../revisions/volume-handover.ts';
import { type AcceptedRequest, keepsService } from './request/accept-request.ts';
import { addsSocketUser, withLiveDerivedLabels } from './request/derived-labels.ts';

/** A revision that has been resolved against the store, but neither authorized nor stored. */
export interface ProposedRevision {
  readonly stack: string;
  readonly origin: Exclude<RevisionOrigin, 'adopted'>;
  /** The revision that a rollback copies. */
  readonly copyOf?: number;
  /** The snapshots that a rollback restores first. */
  readonly restores?: readonly TakenSnapshot[];
  readonly content: RevisionContent;
  /** The names of the live services that are in the content although the request leaves them out. */
  readonly kept?: ReadonlySet<string>;
  /**
   * The writes of networks, secrets and configs. They commit before the revision, because together they may be too
   * large.
   */
  readonly preparations: readonly Transaction[];
  /** The store as it will be after the preparations. */
  readonly view: View;
  /**
   * The notes, questions and refusals of the plan so far. A refusal can reveal what data the nodes have, so
   * it is thrown only after the revision has been authorized.
   */
  readonly findings: readonly Finding[];
  readonly source?: RevisionSource | undefined;
  /** The files and variables that come from the cluster, and not from the user. Their authors must be authorized too. */
  readonly inherited?: readonly InheritedInput[];
  /** The moves that would bring the data of `x-ruche` to one node. It is set only if the request has that key. */
  readonly dataMoves?: readonly DataMove[];
  /** If there are such moves, `view` has the data where it will be after them. This view has it where it is now. */
  readonly viewBeforeMoves?: View;
  /** The names of the services whose `ruche.placement.node` the plan has chosen, and not the user. */
  readonly derivedNodes?: ReadonlySet<string>;
  /** The names of the services that run a recognized database. */
  readonly databases?: ReadonlySet<string>;
}

/** The move of a service with its volumes, between two hostnames. */
export interface DataMove {
  readonly Service: string;
  readonly From: string;
  readonly To: string;
}

/** Content that a deployment takes from the cluster, and not from its user. */
export type InheritedInput = {
  /** A phrase such as `the secret shop_key`. */
  readonly name: string;
  readonly authors: readonly Author[];
} & (
  | { readonly kind: 'variables' }
  /** The readers are the services that mount the files in the request and in its base revision. */
  | {
      readonly kind: 'files';
      readonly readers: readonly ServiceSpec[];
      readonly earlierReaders: readonly ServiceSpec[];
    }
);

export interface RevisionContext extends WriteContext {
  /** The permissions of the user, or undefined for full access. */
  readonly permissions: Permissions | undefined;
  /** Hides the objects that the user may not see. External names are resolved in its result. */
  readonly visible: (view: View) => View;
}

/**
 * Resolves the names in a request, and decides which networks and which versions of secrets and configs it needs.
 *
 * @throws {RucheError} If an external object is missing, or if an object cannot be created.
 */
export function proposeRequest(view: View, request: AcceptedRequest, context: RevisionContext): ProposedRevision {
  const { stack } = request;
  const resolver = new Resolver(view, stack, context);
  for (const spec of request.networks) resolver.addNetwork(spec);
  for (const kind of ['secret', 'config'] as const) resolver.addPayloads(kind, request.payloads[kind]);
  const liveServices = servicesOfStack(view, stack);
  const needsNames = addsSocketUser(liveServices.values(), request.services);
  const Services = request.services.map((service) =>
    about(`service ${service.Spec.Name}`, (): RevisionService => {
      const live = liveServices.get(nameOfSpec(service.Spec));
      const resolved = resolver.withPayloadIds(resolver.withNetworkIds(service.Spec));
      const labeled = acceptContainerLabels(markClaims(resolved, context.permissions, live?.Spec), live?.Spec);
      const accepted = withUserNamespace(labeled, live?.Spec);
      const Spec = live
        ? keepDeclaredLocations(view, live, keepContainers({ ...service, Spec: accepted }, live, needsNames))
        : accepted;
      const Pin = choosePin(Spec, service.Pin, live);
      const Credentials = service.Credentials ?? (live && reusableCredentials(live, Spec));
      const desired = { Spec, DependsOn: service.DependsOn, ...(Pin && { Pin }), ...(Credentials && { Credentials }) };
      // A service from before version 0.5 gets its user namespace when its tasks are replaced anyway.
      const keepsTasks = live && haveSameContainers(live.Spec, specFor(live, desired)) && hasPin(live, desired);
      return keepsTasks ? desired : { ...desired, Spec: withUserNamespace(Spec) };
    }),
  );
  const checkout = request.checkout ?? baseRevision(view, stack)?.content.Checkout;
  const proposed = { ...resolver.proposed('deploy', Services, checkout), source: request.source };
  const keepsOthers = request.isPartial || [...liveServices.keys()].some((name) => keepsService(request, name));
  return keepsOthers ? withOtherServices(proposed, request) : proposed;
}

/** Adds the services that the request keeps, as they run now, so that every revision describes the whole stack. */
function withOtherServices(proposed: ProposedRevision, request: AcceptedRequest): ProposedRevision {
  const { view, stack, content } = proposed;
  const previous = baseRevision(view, stack)?.content;
  const selected = new Set(content.Services.map(({ Spec }) => nameOfSpec(Spec)));
  const liveServices = servicesOfStack(view, stack);
  const removed = new Set(
    [...liveServices.keys()].filter((name) => !selected.has(name) && !keepsService(request, name)),
  );
  const others = liveContent(view, stack, previous, selected.union(removed));
  const kept = others.Services.map((service) => ({
    ...service,
    DependsOn: service.DependsOn.filter(({ Service }) => !removed.has(Service)),
  }));
  const dropped = kept.filter(({ Spec }) => !request.unselected.has(nameOfSpec(Spec)));
  const handovers = content.Services.flatMap((desired) => {
    const name = nameOfSpec(desired.Spec);
    const change = { name, live: liveServices.get(name), desired };
    return dropped.flatMap(({ Spec }) => describePartialHandover(change, Spec) ?? []);
  });
  return {
    ...proposed,
    findings: [...proposed.findings, ...findingsAbout('refusal', stack, { 'data-at-risk': handovers })],
    kept: new Set(kept.map(({ Spec }) => nameOfSpec(Spec))),
    content: {
      ...content,
      // The selected services depend only on each other, so they can come first.
      Services: [...content.Services, ...kept],
      Networks: mergeObjects(content.Networks, others.Networks, previous?.Networks),
      Payloads: mergeObjects(content.Payloads, others.Payloads, previous?.Payloads),
    },
  };
}

/** Prefers the `recorded` form of a live object, because only a revision knows whether it was declared external. */
function mergeObjects<Entry extends { readonly ID: string }>(
  requested: readonly Entry[],
  live: readonly Entry[],
  recorded: readonly Entry[] = [],
): Entry[] {
  const requestedIds = new Set(requested.map(({ ID }) => ID));
  const recordedById = new Map(recorded.map((entry) => [entry.ID, entry]));
  const added = live.filter(({ ID }) => !requestedIds.has(ID));
  return [...requested, ...added.map((entry) => recordedById.get(entry.ID) ?? entry)];
}

/**
 * Copies a kept revision for a rollback. Networks that have been removed since are created again.
 *
 * @throws {RucheError} If a secret, a config or an external network of the revision is gone.
 */
export function proposeRollback(
  view: View,
  stack: StoredStack,
  number: number,
  context: RevisionContext,
): ProposedRevision {
  const { Services, Networks, Payloads, Checkout, Inputs } = contentOf(view, stack, number);
  const resolver = new Resolver(view, stack.Spec.Name, context);
  for (const { Spec } of Networks) if (Spec !== undefined) resolver.addNetwork(Spec);
  for (const payload of Payloads) resolver.keepPayload(payload, number);
  const networkNames = new Map(Networks.map(({ ID, Name }) => [ID, Name]));
  const liveServices = servicesOfStack(view, stack.Spec.Name);
  // A revision that has named its anonymous volumes already lists every volume that it needs below another mount.
  // Keeping a further one from the live service would hide the files of that mount.
  const keepsNested = !hasNamedItsVolumes(stack, number);
  const deployed = deployedReplicas(view, stack, number);
  const copies = Services.map((service) =>
    about(`service ${service.Spec.Name}`, (): RevisionService => {
      const live = liveServices.get(nameOfSpec(service.Spec));
      const wasStoppedManually = desiredReplicas(service.Spec) === 0 && (deployed[nameOfSpec(service.Spec)] ?? 0) > 0;
      const scaled = wasStoppedManually ? withReplicasOf(service.Spec, live?.Spec) : service.Spec;
      const named = mapNetworks(
        keepImplicitVolumes(view, scaled, live?.Spec, { keepsNested }),
        (id) => networkNames.get(id) ?? id,
      );
      const Spec = markClaims(resolver.withNetworkIds(named), context.permissions, live?.Spec);
      // The credentials of an old revision may have expired.
      const Credentials = (live && reusableCredentials(live, Spec)) ?? service.Credentials;
      return { ...service, Spec, ...(Credentials && { Credentials }) };
    }),
  );
  return {
    ...resolver.proposed('rollback', copies, Checkout, Inputs),
    copyOf: number,
    source: sourceOf(stack, number),
  };
}

/** A service that was stopped for maintenance, and that a later deployment has started, keeps running in a rollback. */
function withReplicasOf(spec: ServiceSpec, live: ServiceSpec | undefined): ServiceSpec {
  const Replicated = live?.Mode?.Replicated;
  return Replicated === undefined || spec.Mode?.Replicated === undefined ? spec : { ...spec, Mode: { Replicated } };
}

function hasNamedItsVolumes(stack: StoredStack, number: number): boolean {
  const record = stack.History.find((each) => each.Number === number);
  if (record?.CopyOf !== undefined) return hasNamedItsVolumes(stack, record.CopyOf);
  return record?.Origin === 'deploy' && stack.TracksDataSince !== undefined && number >= stack.TracksDataSince;
}

/** Returns a revision without any object. Deploying it removes the stack. */
export function emptyRevision(view: View, stack: string, origin: ProposedRevision['origin']): ProposedRevision {
  const content = { Services: [], Networks: [], Payloads: [] };
  return { stack, origin, content, preparations: [], view, findings: [] };
}

export function withFindings(proposed: ProposedRevision, findings: readonly Finding[]): ProposedRevision {
  return { ...proposed, findings: [...proposed.findings, ...findings] };
}

/**
 * Records the live services of a stack as a revision.
 *
 * @param previous Provides the dependencies between the services and the record of the checkout, which only revisions know.
 * @param omitted The names of services to leave out.
 */
export function liveContent(
  view: View,
  stack: string,
  previous: RevisionContent | undefined,
  omitted?: ReadonlySet<string>,
): RevisionContent {
  const live = servicesOfStack(view, stack);
  const dependencies = new Map(previous?.Services.map(({ Spec, DependsOn }) => [nameOfSpec(Spec), DependsOn]));
  const networks = new Map<string, RevisionNetwork>();
  const payloads = new Map<string, RevisionPayload>();
  const Services: RevisionService[] = [];
  for (const name of new Set([...dependencies.keys(), ...live.keys()])) {
    const service = live.get(name);
    if (service === undefined || omitted?.has(name)) continue;
    const { Spec, Internal } = service;
    const { Credentials } = Internal;
    const Pin = pinOf(Internal.Image);
    const DependsOn = (dependencies.get(name) ?? []).filter(({ Service }) => live.has(Service));
    Services.push({ Spec, DependsOn, ...(Pin && { Pin }), ...(Credentials && { Credentials }) });
    for (const { Target = '' } of taskNetworks(Spec)) {
      const network = view.get('network', Target);
      if (network !== undefined) networks.set(Target, describeNetwork(network, stackOfSpec(network.Spec) === stack));
    }
    for (const payload of payloadsOf(view, Spec)) payloads.set(payload.ID, payload);
  }
  const { Checkout, Inputs } = previous ?? {};
  return {
    Services,
    Networks: [...networks.values()],
    Payloads: [...payloads.values()],
    ...(Checkout && { Checkout }),
    ...(Inputs && { Inputs }),
  };
}

/** Collects the networks, secrets and configs of a proposed revision, and the writes that they need. */
class Resolver {
  readonly #stack: string;
  readonly #context: RevisionContext;
  readonly #view: StagedView;
  readonly #preparations: Transaction[] = [];
  readonly #warnings: string[] = [];
  readonly #networks = new Map<string, RevisionNetwork>();
  /** The chosen version of each secret and config, by its kind and its name in the stack. */
  readonly #payloads = new Map<`${PayloadKind} ${string}`, RevisionPayload>();

  constructor(view: View, stack: string, context: RevisionContext) {
    this.#view = new StagedView(view);
    this.#stack = stack;
    this.#context = context;
  }

  proposed(
    origin: ProposedRevision['origin'],
    Services: readonly RevisionService[],
    Checkout?: CheckoutRecord,
    Inputs?: RevisionInputs,
  ): ProposedRevision {
    const content = {
      Services,
      Networks: [...this.#networks.values()],
      Payloads: [...this.#payloads.values()],
      ...(Checkout && { Checkout }),
      ...(Inputs && { Inputs }),
    };
    return {
      stack: this.#stack,
      origin,
      content,
      preparations: this.#preparations,
      view: this.#view,
      findings: warningsAbout(this.#stack, { setting: this.#warnings }),
    };
  }

  addNetwork(requested: NetworkSpec): void {
    const { Name = '' } = requested;
    about(`network ${Name}`, () => {
      const find = () => this.#view.byName('network', Name).find(({ Spec }) => Spec.Name === Name);
      if (find() === undefined) this.#prepare(networkCreation(this.#view, requested, this.#context).transaction);
      const network = find();
      if (network === undefined || stackOfSpec(network.Spec) !== this.#stack)
        throw conflict('it exists outside this stack; rename it, or mark it as external');
      if (!equalCanonical(settingsOf(network.Spec), settingsOf(acceptSwarmNetwork(this.#view, requested))))
        throw conflict('it exists with other settings, and a network cannot be changed; give it a new name');
      this.#networks.set(Name, describeNetwork(network, true));
    });
  }

  addPayloads(Kind: PayloadKind, specs: AcceptedRequest['payloads'][PayloadKind]): void {
    const versions = versionsByName(this.#view, Kind, this.#stack);
    for (const spec of specs) {
      const { Name = '' } = spec;
      const chosen = chooseVersion(this.#view, Kind, spec, versions.get(Name) ?? [], this.#context);
      const { object, transaction } = chosen;
      if (chosen.overridesFile) {
        this.#checkRotationIsCurrent(Kind, Name, object.ID, versions.get(Name) ?? []);
        this.#warnings.push(
          `the ${Kind} ${Name} keeps the content of its rotation (${object.Spec.Name}), because its file has an earlier one; to return to that, run: ruche ${Kind} rotate ${Name} FILE`,
        );
      }
      if (transaction !== undefined) this.#prepare(transaction);
      this.#payloads.set(`${Kind} ${Name}`, { Kind, ID: object.ID, Name: object.Spec.Name ?? '' });
    }
  }

  /**
   * Refuses a file whose content a rotation has retired, if a later deployment has replaced that rotation too. The services
   * would otherwise get content that is neither in the file nor running.
   */
  #checkRotationIsCurrent(kind: PayloadKind, name: string, rotatedId: string, versions: readonly Payload[]): void {
    const services = [...servicesOfStack(this.#view, this.#stack).values()];
    const used = new Set(services.flatMap(({ Spec }) => payloadsOf(this.#view, Spec)).map(({ ID }) => ID));
    const hasOtherContent = versions.some(({ ID }) => used.has(ID) && !isReplaced(this.#view, kind, ID));
    if (used.has(rotatedId) || !hasOtherContent) return;
    throw conflict(
      `the file of the ${kind} ${name} has content that a rotation has retired; to return to it, run "ruche ${kind} rotate ${name} FILE" and deploy again`,
    );
  }

  keepPayload(payload: RevisionPayload, revision: number): void {
    const { Kind, ID, Name } = payload;
    if (this.#view.get(Kind, ID) === undefined)
      throw conflict(`the ${Kind} ${Name} of revision ${revision} has been removed; deploy the files of that revision`);
    this.#payloads.set(`${Kind} ${Name}`, payload);
  }

  withNetworkIds(spec: ServiceSpec): ServiceSpec {
    return mapNetworks(spec, (name) => (isPredefinedNetwork(name) ? name : this.#network(name).ID));
  }

  /** Makes the references of a spec, and the secrets of its routes, name the chosen versions. */
  withPayloadIds(spec: ServiceSpec): ServiceSpec {
    const container = spec.TaskTemplate?.ContainerSpec ?? {};
    const Secrets = container.Secrets?.map((reference) => {
      const { ID, Name } = this.#payload('secret', reference.SecretName ?? '');
      return { ...reference, SecretID: ID, SecretName: Name };
    });
    const Configs = container.Configs?.map((reference) => {
      const { ID, Name } = this.#payload('config', reference.ConfigName ?? '');
      return { ...reference, ConfigID: ID, ConfigName: Name };
    });
    const Labels = { ...spec.Labels };
    for (const name of routeSecretNames(spec)) {
      const version = this.#payload('secret', name).Name;
      for (const [label, value] of Object.entries(spec.Labels ?? {}))
        if (label.startsWith('ruche.http.') && value === `secret:${name}`) Labels[label] = `secret:${version}`;
    }
    const ContainerSpec = { ...container, ...(Secrets && { Secrets }), ...(Configs && { Configs }) };
    return { ...spec, Labels, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } };
  }

  #network(name: string): RevisionNetwork {
    const known = this.#networks.get(name);
    if (known !== undefined) return known;
    const network = findNetworkExact(this.#context.visible(this.#view), name);
    if (network === undefined) throw missingExternal('network', name);
    const external = describeNetwork(network, false);
    this.#networks.set(name, external);
    return external;
  }

  #payload(Kind: PayloadKind, name: string): RevisionPayload {
    const known = this.#payloads.get(`${Kind} ${name}`);
    if (known !== undefined) return known;
    const visible = this.#context.visible(this.#view);
    // Also look for rotated versions, because the one with the plain name can have been removed after a rotation.
    const [named] = [...visible.byName(Kind, name), ...visible.find(Kind, 'rotationOf', name)];
    if (named === undefined) throw missingExternal(Kind, name);
    const object = successorOf(this.#view, Kind, named.ID) ?? named;
    const external = { Kind, ID: object.ID, Name: object.Spec.Name ?? '', External: true } as const;
    this.#payloads.set(`${Kind} ${name}`, external);
    return external;
  }

  #prepare(transaction: Transaction): void {
    this.#preparations.push(transaction);
    this.#view.add(transaction);
  }
}

const conflict = (reason: string) => controlError('stack-conflict', { reason });

function missingExternal(kind: string, name: string) {
  return invalidStack(
    `the external ${kind} ${name} does not exist, or you lack the privilege ${kind}:${name}; create it with "ruche ${kind} create", or ask an administrator`,
  );
}

function describeNetwork({ ID, Spec }: Network, isManaged: boolean): RevisionNetwork {
  return { ID, Name: Spec.Name ?? '', ...(isManaged && { Spec }) };
}

/** Returns what determines the behavior of a network. Clients differ in which defaults they spell out. */
function settingsOf({ Driver, EnableIPv4 = true, EnableIPv6, IPAM, Internal, Attachable, Options }: NetworkSpec) {
  return { Driver, EnableIPv4, EnableIPv6, Pools: IPAM?.Config, Internal, Attachable, Options };
}

function mapNetworks(spec: ServiceSpec, mapTarget: (target: string) => string): ServiceSpec {
  const Networks = taskNetworks(spec).map((network) => ({ ...network, Target: mapTarget(network.Target ?? '') }));
  if (Networks.length === 0) return spec;
  const { Networks: _legacy, ...rest } = spec;
  return { ...rest, TaskTemplate: { ...spec.TaskTemplate, Networks } };
}

/**
 * Returns the desired spec without the differences that are no reason to replace the service's containers, such as
 * derived labels. If the containers are replaced anyway, the spec keeps them.
 */
function keepContainers(desired: RevisionService, live: Service, needsNames: boolean): ServiceSpec {
  const Spec = keepResolvedImage(withLiveDerivedLabels(desired.Spec, live.Spec, needsNames), live.Spec, desired.Pin);
  const hasSameImage = !isMutableReference(imageReferenceOf(Spec)) || hasPin(live, desired);
  return hasSameImage && haveSameContainers(specFor(live, { ...desired, Spec }), live.Spec) ? Spec : desired.Spec;
}

/**
 * `docker stack deploy` adds the digest and the platforms of a tag to the spec. They stay until the containers change
 * for another reason, or until the tag is known to have moved, so that adopting a stack restarts nothing.
 */
function keepResolvedImage(spec: ServiceSpec, live: ServiceSpec, known: ImagePin | undefined): ServiceSpec {
  const Image = imageReferenceOf(live);
  if (!Image.startsWith(`${imageReferenceOf(spec)}@${known === undefined ? '' : pinDigest(known)}`)) return spec;
  const { ContainerSpec, Placement } = spec.TaskTemplate ?? {};
  const { Placement: { Platforms } = {}, ForceUpdate } = live.TaskTemplate ?? {};
  const TaskTemplate = {
    ...spec.TaskTemplate,
    ContainerSpec: { ...ContainerSpec, Image },
    ...(Platforms && { Placement: { Platforms, ...Placement } }),
    ...(ForceUpdate !== undefined && { ForceUpdate }),
  };
  const kept = { ...spec, TaskTemplate };
  return haveSameContainers(kept, live) ? kept : spec;
}

/**
 * Chooses the exact image that a service's tag stands for. Unless the caller has resolved the tag, a service keeps its
 * image while its reference is the same.
 */
function choosePin(spec: ServiceSpec, known: ImagePin | undefined, live: Service | undefined): ImagePin | undefined {
  const reference = imageReferenceOf(spec);
  if (!isMutableReference(reference)) return undefined;
  return known ?? (reference === imageReferenceOf(live?.Spec) ? pinOf(live?.Internal.Image) : undefined);
}

/**
 * Returns the registry credentials of a live service if `spec` uses the same registry. They may belong to another user,
 * so they must not be sent to any other registry.
 */
export function reusableCredentials(live: Service, spec: ServiceSpec) {
  return registryOf(live.Spec) === registryOf(spec) ? live.Internal.Credentials : undefined;
}
