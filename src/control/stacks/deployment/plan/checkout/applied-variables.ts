/** Limits a deployment of the stored Compose files to the effects of some variables. See docs/design/checkouts.md. */
import { formatList } from '../../../../../base/index.ts';
import {
  advise,
  equalCanonical,
  imageReferenceOf,
  isEquivalentSpec,
  pinOf,
  type RevisionContent,
  type RevisionService,
  type Service,
  type ServiceSpec,
  type StoredStack,
  taskNetworks,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { controlError } from '../../../../errors.ts';
import { payloadsOf } from '../../../../services/rotated/index.ts';
import { declaredSpecs, withDeclaredSpecs } from '../../revisions/declared-specs.ts';
import { liveContent, mergeObjects, reusableCredentials } from '../../revisions/live-content.ts';
import {
  baseRevision,
  contentOf,
  latestRecord,
  nameOfSpec,
  requireStack,
  servicesOfStack,
} from '../../revisions/lookup.ts';
import type { DeployRequest } from '../inputs.ts';
import type { ProposedRevision } from '../proposed-revision.ts';
import { mergeSpecs } from '../specs/merge-specs.ts';
import { overriddenEntries } from './overridden-variables.ts';
import { variableStatuses } from './variable-statuses.ts';

/**
 * Keeps the manual changes of a stack if the request only applies variables. For any request, it records what the files
 * give for the services that keep such changes.
 *
 * @throws {RucheError} `stack-conflict` if the deployment would have effects other than those of its variables.
 */
export function withManualChanges(proposed: ProposedRevision, { sent, accepted }: DeployRequest): ProposedRevision {
  const { view, stack, content, kept } = proposed;
  const base = baseRevision(view, stack);
  const requested = new Set(accepted.services.map(({ Spec }) => nameOfSpec(Spec)));
  const staysAsItIs = (name: string) => !requested.has(name) && (accepted.isPartial || kept?.has(name));
  const ofOthers = [...declaredSpecs(base?.content)].filter(([name]) => staysAsItIs(name));
  if (sent.AppliedVariables === undefined || base === undefined)
    return { ...proposed, content: withDeclaredSpecs(content, ofOthers) };

  const stored = requireStack(view, stack);
  const live = servicesOfStack(view, stack);
  const wasRemoved = stored.Current !== undefined || latestRecord(stored).Origin === 'removal';
  if (live.size === 0 && wasRemoved)
    throw conflict(advise`the stack ${stack} has been removed; to start it again, run: ${{ Kind: 'deploy' }}`);
  checkOtherVariables(view, stack, sent.AppliedVariables, sent.Variables?.Names ?? []);
  const revisions = [base.content, ...failedRevisions(view, stored, base)].map(declaredSpecs);
  const overridden = overriddenEntries(view, stack).filter(({ variable }) => sent.AppliedVariables?.includes(variable));

  const desired = content.Services.filter(({ Spec }) => requested.has(nameOfSpec(Spec)));
  const merged = desired.flatMap((service) => {
    const name = nameOfSpec(service.Spec);
    const running = live.get(name);
    const deployed = revisions.flatMap((specs) => specs.get(name) ?? []);
    if (running === undefined) return stored.Current !== undefined && revisions[0]?.has(name) ? [] : service;
    const restoredKeys = overridden.filter((entry) => entry.service === name).map(({ key }) => key);
    return mergeService(deployed, service, running, restoredKeys);
  });
  const current = liveContent(view, stack, base.content);
  const others = current.Services.filter(({ Spec }) => !requested.has(nameOfSpec(Spec)));
  const Services = withExistingDependencies([...merged, ...others]);
  const declared = desired.map(({ Spec }) => [nameOfSpec(Spec), Spec] as const);
  const withObjects = withLiveObjects(view, { ...content, Services }, current, base.content);
  return {
    ...proposed,
    kept: new Set(others.map(({ Spec }) => nameOfSpec(Spec))),
    content: withDeclaredSpecs(withObjects, [...ofOthers, ...declared]),
  };
}

const conflict = (reason: ReturnType<typeof advise>) => controlError('stack-conflict', { reason });

/** The cluster has only the newest value of a variable, so it cannot deploy the files with the running one. */
function checkOtherVariables(view: View, stack: string, applied: readonly string[], used: readonly string[]): void {
  const pending = variableStatuses(view, stack).filter(
    ({ Name, State }) => State === 'removed' || (State === 'changed' && used.includes(Name)),
  );
  const others = pending.map(({ Name }) => Name).filter((name) => !applied.includes(name));
  if (others.length === 0) return;
  throw conflict(
    advise`this deployment would also apply the changes of ${formatList(others)}, which are pending or were rolled back; set the values that you want in the same command, or apply all changes with: ${{ Kind: 'apply-variables', Stack: stack }}`,
  );
}

/** Returns the revisions after the running one that some services may still have. */
function failedRevisions(
  view: View,
  stack: StoredStack,
  base: { readonly number: number; readonly content: RevisionContent },
): RevisionContent[] {
  const records = stack.History.filter(
    ({ Number: number, State, Origin }) => number > base.number && State !== 'rolled-back' && Origin !== 'removal',
  );
  return records.map(({ Number: number }) => {
    const content = contentOf(view, stack, number);
    if (equalCanonical(filesOf(content), filesOf(base.content))) return content;
    // The stored files are those of the earlier release, whose images may be unable to read what this one has written.
    throw conflict(
      advise`revision ${number} has other files or images, and has not succeeded; deploy from a checkout with "${{ Kind: 'deploy' }}", or first run: ${{ Kind: 'roll-back-stack', Stack: stack.Spec.Name }}`,
    );
  });
}

function filesOf({ Checkout: { Project: { Texts = {}, Services = {} } = {}, Builds = {} } = {} }: RevisionContent) {
  return { Texts, Services, Builds };
}

/** @param restoredKeys The entries of the environment whose manual changes are undone. */
function mergeService(
  deployed: readonly ServiceSpec[],
  desired: RevisionService,
  live: Service,
  restoredKeys: readonly string[],
): RevisionService {
  if (deployed.length === 0 || deployed.some((spec) => isEquivalentSpec(spec, live.Spec))) return desired;
  const Spec = withEntriesOf(desired.Spec, mergeSpecs(deployed, desired.Spec, live.Spec), restoredKeys);
  if (imageReferenceOf(Spec) === imageReferenceOf(desired.Spec)) return { ...desired, Spec };
  const [Pin, Credentials] = [pinOf(live.Internal.Image), reusableCredentials(live, Spec)];
  return { Spec, DependsOn: desired.DependsOn, ...(Pin && { Pin }), ...(Credentials && { Credentials }) };
}

/** Copies some entries of the environment from one spec to another. */
function withEntriesOf(source: ServiceSpec, spec: ServiceSpec, keys: readonly string[]): ServiceSpec {
  if (keys.length === 0) return spec;
  const isCopied = (entry: string) => keys.some((key) => entry === key || entry.startsWith(`${key}=`));
  const container = spec.TaskTemplate?.ContainerSpec ?? {};
  const copied = (source.TaskTemplate?.ContainerSpec?.Env ?? []).filter(isCopied);
  const Env = [...copied, ...(container.Env ?? []).filter((entry) => !isCopied(entry))];
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: { ...container, Env } } };
}

function withExistingDependencies(services: readonly RevisionService[]): RevisionService[] {
  const names = new Set(services.map(({ Spec }) => nameOfSpec(Spec)));
  return services.map((each) => ({ ...each, DependsOn: each.DependsOn.filter(({ Service }) => names.has(Service)) }));
}

/** Adds the networks, secrets and configs that only the manual changes refer to. */
function withLiveObjects(
  view: View,
  content: RevisionContent,
  live: RevisionContent,
  base: RevisionContent,
): RevisionContent {
  const used = new Set(
    content.Services.flatMap(({ Spec }) => [
      ...taskNetworks(Spec).map(({ Target }) => Target),
      ...payloadsOf(view, Spec).map(({ ID }) => ID),
    ]),
  );
  const isUsed = ({ ID }: { readonly ID: string }) => used.has(ID);
  return {
    ...content,
    Networks: mergeObjects(content.Networks, live.Networks.filter(isUsed), base.Networks),
    Payloads: mergeObjects(content.Payloads, live.Payloads.filter(isUsed), base.Payloads),
  };
}
