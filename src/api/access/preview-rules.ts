/**
 * Limits a preview to the rights that `ruche stack previews enable` has stored. See docs/design/previews.md.
 *
 * The caller's permissions are checked separately, so a preview gets only what both allow. These rules apply to
 * administrators too, because the person who deploys a preview has not necessarily read its project.
 */
import { formatList, formatMs, plural } from '../../base/index.ts';
import { admitPreview, isPreview, servicesOfStack, stackOf } from '../../control/index.ts';
import {
  advise,
  desiredReplicas,
  findExcludedObjectLabels,
  findExcludedOptions,
  hostClaims,
  isDefaultHostOfPreview,
  isEquivalentSpec,
  isHostOfPreview,
  MAX_PREVIEW_STOP_GRACE_MS,
  maxConcurrent,
  maxPreviewReplicas,
  type NetworkSpec,
  Permissions,
  type PreviewName,
  type PreviewSettings,
  parsePreviewStack,
  type Remedy,
  type SecretSpec,
  type Service,
  type ServiceSpec,
  serviceModeKind,
  stackOfClone,
  stopGraceMs,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { denied } from '../http/errors.ts';
import { checkImageOwners } from '../manager/stack-claims.ts';
import { checkStackLimits } from '../manager/stack-limits.ts';
import { checkMemoryBudget, checkNetworkBudget } from './preview-budget.ts';
import { networkRequirements, payloadRequirements, type Requirement, serviceRequirements } from './privileges.ts';

/** The specs that a request would write to a stack, in their stored form. */
export interface StackWrites {
  readonly services?: readonly ServiceSpec[];
  readonly networks?: readonly NetworkSpec[];
  /** The secrets and configs that are new, or that get other labels. */
  readonly payloads?: readonly SecretSpec[];
}

interface PreviewRequest extends Required<StackWrites> {
  readonly view: View;
  readonly stack: string;
  readonly preview: PreviewName;
  readonly settings: PreviewSettings;
  /** The stored rights, as the permissions of an operator. */
  readonly rights: Permissions;
}

/** Each rule throws if a request exceeds the rights of its preview. */
const rules: ReadonlyArray<(request: PreviewRequest) => void> = [
  checkObjectNames,
  checkObjectLabels,
  checkHostNames,
  checkOptions,
  checkPrivileges,
  checkReplicas,
  checkImages,
  checkLimits,
  checkMemoryBudget,
  checkNetworkBudget,
];

/**
 * Checks a request that writes to a stack, through either API. It does nothing unless the stack is a preview.
 *
 * @throws {RucheError} `access-denied` if the request exceeds the stored rights, or as `admitPreview` does.
 */
export function checkPreviewRights(view: View, stack: string, writes: StackWrites): void {
  const settings = admitPreview(view, stack);
  const preview = parsePreviewStack(stack);
  if (settings === undefined || preview === undefined) return;
  const { services = [], networks = [], payloads = [] } = writes;
  const Allow = [...(settings.Allow ?? [])];
  const rights = new Permissions([{ Role: 'operator', Stack: preview.parent, PreviewsOnly: true, Allow }]);
  for (const rule of rules) rule({ view, stack, preview, settings, rights, services, networks, payloads });
}

/**
 * Checks a request that starts a process in a service without changing its spec, such as an exec or a run of a scheduled job.
 *
 * @throws {RucheError} As `admitPreview` does, if the service is in a preview.
 */
export function checkPreviewEnabled(view: View, service: Service): void {
  const stack = stackOf(service);
  if (stack !== undefined && isPreview(view, stack) && stackOfClone(stack) === undefined) admitPreview(view, stack);
}

/**
 * Reports whether an update only lowers the number of replicas. That needs no rights, so that a preview can still be
 * stopped after previews were disabled or a right was withdrawn.
 */
export function isScaleDown(current: ServiceSpec, spec: ServiceSpec): boolean {
  const hasFewerReplicas = serviceModeKind(spec) === 'replicated' && desiredReplicas(spec) < desiredReplicas(current);
  return hasFewerReplicas && isEquivalentSpec({ ...current, Mode: {} }, { ...spec, Mode: {} });
}

/** Otherwise a preview could take a name that another stack refers to as external. */
function checkObjectNames({ stack, networks, payloads }: PreviewRequest): void {
  const foreign = [...networks, ...payloads].find(({ Name }) => !Name?.startsWith(`${stack}_`));
  if (foreign !== undefined) throw denied(`the names in this preview start with ${stack}_, unlike ${foreign.Name}`);
}

function checkObjectLabels({ networks, payloads }: PreviewRequest): void {
  for (const { Name, Labels } of [...networks, ...payloads]) {
    const excluded = findExcludedObjectLabels(Labels).map((label) => `the label ${label}`);
    if (excluded.length > 0) throw denied(`a preview cannot have ${formatList(excluded)}; remove that from ${Name}`);
  }
}

/** Every host name must contain the preview's name, even with a stored privilege, so that previews stay apart. */
function checkHostNames({ preview: { name }, settings: { Domain }, services }: PreviewRequest): void {
  const foreign = services.flatMap(hostClaims).find(({ host }) => !isHostOfPreview(name, host, Domain));
  if (foreign === undefined) return;
  const expected = Domain === undefined ? `start with "${name}."` : `end with "${name}.${Domain}"`;
  throw denied(`the host names of this preview ${expected}, unlike ${foreign.host}`);
}

/** No privilege can give a preview these options, so this rule precedes the one whose error recommends a privilege. */
function checkOptions({ services }: PreviewRequest): void {
  for (const spec of services) {
    const excluded = findExcludedOptions(spec);
    if (excluded.length > 0)
      throw denied(`a preview cannot have ${formatList(excluded)}; remove that from service ${spec.Name}`);
    if (stopGraceMs(spec.TaskTemplate?.ContainerSpec ?? {}) > MAX_PREVIEW_STOP_GRACE_MS)
      throw denied(
        `the stop grace period of service ${spec.Name} must be at most ${formatMs(MAX_PREVIEW_STOP_GRACE_MS)} in a preview, so that it cannot delay a drain`,
      );
  }
}

function checkPrivileges(request: PreviewRequest): void {
  const { view, rights, services, networks, payloads } = request;
  const views = { view: () => view, visible: () => view, permissions: rights };
  const defaults = defaultPrivileges(request);
  const missing = new Set<string>();
  const subjects = new Set<string>();
  const collect = (subject: string, requirements: Iterable<Requirement>) => {
    for (const requirement of requirements) {
      if (typeof requirement !== 'string') throw denied(`${subject} sets ${requirement.field}, which no preview can`);
      if (defaults.has(requirement) || rights.allowsIn(request.stack, requirement)) continue;
      missing.add(requirement);
      subjects.add(subject);
    }
  };
  for (const spec of services.map(withoutIsolatedParts))
    collect(`service ${spec.Name}`, serviceRequirements(views, spec, false, spec));
  for (const spec of networks) collect(`network ${spec.Name}`, networkRequirements(spec));
  for (const spec of payloads) collect(`the secret or config ${spec.Name}`, payloadRequirements(spec));
  if (missing.size === 0) return;

  // The option replaces the stored privileges, so the command repeats them.
  const Allow = [...(request.settings.Allow ?? []), ...missing];
  const remedy: Remedy = { Kind: 'enable-previews', Stack: request.preview.parent, Allow };
  throw denied(
    advise`previews of ${request.preview.parent} do not have ${formatList([...missing])}, which ${formatList([...subjects])} would need; change the project, or if every preview may have that, an administrator can run: ${remedy}`,
  );
}

/**
 * Removes the parts of a spec that no privilege can give a preview: volumes, host paths, networks and ports.
 * `checkPreviewIsolation` decides about those in every write, so no error recommends a privilege that cannot help.
 */
function withoutIsolatedParts({ TaskTemplate = {}, ...spec }: ServiceSpec): ServiceSpec {
  const Mounts = TaskTemplate.ContainerSpec?.Mounts?.filter(({ Type }) => Type === 'tmpfs') ?? [];
  const ContainerSpec = { ...TaskTemplate.ContainerSpec, Mounts };
  return { ...spec, Networks: [], EndpointSpec: {}, TaskTemplate: { ...TaskTemplate, Networks: [], ContainerSpec } };
}

/** Returns the privileges for those host names of a request that its preview has without `--allow`. */
function defaultPrivileges({ view, preview, settings, services }: PreviewRequest): ReadonlySet<string> {
  const hostsOf = (specs: readonly ServiceSpec[]) => specs.flatMap(hostClaims).map(({ host }) => host);
  const parentSpecs = Array.from(servicesOfStack(view, preview.parent).values(), ({ Spec }) => Spec);
  const parentHosts = new Set(hostsOf(parentSpecs));
  const own = hostsOf(services).filter((host) =>
    isDefaultHostOfPreview(preview.name, host, settings.Domain, parentHosts),
  );
  return new Set(own.map((host) => `host:${host}`));
}

function checkReplicas(request: PreviewRequest): void {
  for (const spec of request.services) {
    if (serviceModeKind(spec).startsWith('global'))
      throw denied(`service ${spec.Name} is global, but a preview can have only replicated services and jobs`);
    const replicas = Math.max(desiredReplicas(spec), maxConcurrent(spec));
    const limit = maxPreviewReplicas(request.settings, spec);
    if (replicas <= limit) continue;
    const remedy: Remedy = { Kind: 'enable-previews', Stack: request.preview.parent, MaxReplicas: replicas };
    throw denied(
      advise`service ${spec.Name} can have ${plural(limit, 'replica')} in a preview, and not ${replicas}; an administrator can run: ${remedy}`,
    );
  }
}

/** A preview cannot name the images that only other stacks have built or uploaded. */
function checkImages({ view, stack, rights, services }: PreviewRequest): void {
  checkImageOwners(view, rights, stack, services);
}

/** Applies the limits on an operator's stack. A request can have only some services, so the other live ones count too. */
function checkLimits({ view, stack, services }: PreviewRequest): void {
  if (services.length === 0) return;
  const before = Array.from(servicesOfStack(view, stack).values(), ({ Spec }) => Spec);
  const written = new Set(services.map(({ Name }) => Name));
  const untouched = before.filter(({ Name }) => !written.has(Name));
  checkStackLimits(view, before, [...untouched, ...services]);
}
