import {
  advise,
  type CheckoutRecord,
  COMMAND,
  type Explanation,
  equalCanonical,
  isPredefinedNetwork,
  type NetworkSpec,
  type PayloadKind,
  type RevisionInputs,
  type RevisionNetwork,
  type RevisionPayload,
  type RevisionService,
  routeSecretNames,
  type ServiceSpec,
  taskNetworks,
} from '../../../../../model/index.ts';
import type { Transaction, View } from '../../../../../store/index.ts';
import { controlError } from '../../../../errors.ts';
import { StagedView } from '../../../../runtime/staged-view.ts';
import { warningsAbout } from '../../../../runtime/write-context.ts';
import { isReplaced, type Payload, payloadsOf, successorOf } from '../../../../services/rotated/index.ts';
import { acceptSwarmNetwork, findNetworkExact, networkCreation } from '../../../../services/writes/index.ts';
import { about, invalidStack } from '../../revisions/errors.ts';
import { describeNetwork } from '../../revisions/live-content.ts';
import { baseRevision, servicesOfStack, stackOfSpec } from '../../revisions/lookup.ts';
import { chooseVersion, versionsByName } from '../../revisions/payload-versions.ts';
import { payloadReturn } from '../../revisions/removed-payloads.ts';
import type { ProposedRevision, RevisionContext } from '../proposed-revision.ts';
import type { AcceptedRequest } from '../request/accept-request.ts';

/** Collects the networks, secrets and configs of a proposed revision, and the writes that they need. */
export class Resolver {
  readonly #stack: string;
  readonly #context: RevisionContext;
  readonly #view: StagedView;
  readonly #preparations: Transaction[] = [];
  readonly #warnings: Explanation[] = [];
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
      violations: {},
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
          advise`the ${Kind} ${Name} keeps the content of its rotation (${object.Spec.Name}), because its file has an earlier one; to return to that, run: ${{ Kind: `rotate-${Kind}`, Name }}`,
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
    // A removed stack has no services, but it keeps their last revision with its volumes.
    const latest = services.length > 0 ? services : (baseRevision(this.#view, this.#stack)?.content.Services ?? []);
    const used = new Set(latest.flatMap(({ Spec }) => payloadsOf(this.#view, Spec)).map(({ ID }) => ID));
    const hasOtherContent = versions.some(({ ID }) => used.has(ID) && !isReplaced(this.#view, kind, ID));
    if (used.has(rotatedId) || !hasOtherContent) return;
    throw conflict(
      advise`the file of the ${kind} ${name} has content that a rotation has retired; to return to it, run "${{ Kind: `rotate-${kind}`, Name: name }}" and deploy again`,
    );
  }

  keepPayload(payload: RevisionPayload, revision: number): void {
    const { Kind, ID, Name } = payload;
    const object = this.#view.get(Kind, ID);
    if (object === undefined || !this.#isAvailable(object))
      throw conflict(`the ${Kind} ${Name} of revision ${revision} has been removed; deploy the files of that revision`);
    this.#show(Kind, object);
    this.#payloads.set(`${Kind} ${Name}`, payload);
  }

  /** A hidden version is kept only for its own stack. */
  #isAvailable({ Spec, Internal }: Payload): boolean {
    return !Internal.IsHidden || stackOfSpec(Spec) === this.#stack;
  }

  #show(kind: PayloadKind, payload: Payload): void {
    const transaction = payloadReturn(kind, payload);
    if (transaction !== undefined) this.#prepare(transaction);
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
    const object = named && (successorOf(this.#view, Kind, named.ID) ?? named);
    if (object === undefined || !this.#isAvailable(object)) throw missingExternal(Kind, name);
    this.#show(Kind, object);
    const external = { Kind, ID: object.ID, Name: object.Spec.Name ?? '', External: true } as const;
    this.#payloads.set(`${Kind} ${name}`, external);
    return external;
  }

  #prepare(transaction: Transaction): void {
    this.#preparations.push(transaction);
    this.#view.add(transaction);
  }
}

const conflict = (reason: Explanation) => controlError('stack-conflict', { reason });

function missingExternal(kind: 'config' | 'network' | 'secret', name: string) {
  return invalidStack(
    `the external ${kind} ${name} does not exist, or you lack the privilege ${kind}:${name}; create it with "${COMMAND[`${kind}Create`]}", or ask an administrator`,
  );
}

/** Returns what determines the behavior of a network. Clients differ in which defaults they spell out. */
function settingsOf({ Driver, EnableIPv4 = true, EnableIPv6, IPAM, Internal, Attachable, Options }: NetworkSpec) {
  return { Driver, EnableIPv4, EnableIPv6, Pools: IPAM?.Config, Internal, Attachable, Options };
}

export function mapNetworks(spec: ServiceSpec, mapTarget: (target: string) => string): ServiceSpec {
  const Networks = taskNetworks(spec).map((network) => ({ ...network, Target: mapTarget(network.Target ?? '') }));
  if (Networks.length === 0) return spec;
  const { Networks: _legacy, ...rest } = spec;
  return { ...rest, TaskTemplate: { ...spec.TaskTemplate, Networks } };
}
