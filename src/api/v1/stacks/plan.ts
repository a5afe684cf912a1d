import { hash } from 'node:crypto';
import { type FieldChange, type Omission, type Plan, questionPhrases } from '../../../contract/index.ts';
import {
  asRevisionService,
  baseRevision,
  contentOf,
  type DeploymentPlan,
  type Finding,
  manualChanges,
  onlyMoves,
  type ServiceChange,
  taskEffects,
} from '../../../control/index.ts';
import {
  equalCanonical,
  isJob,
  overlapsOnlyIfListening,
  pinDigest,
  pinnedHostname,
  type RevisionPayload,
  serviceModeKind,
  stackId,
  updatePolicy,
} from '../../../model/index.ts';
import { warningDetails } from '../warnings.ts';
import { compareFields, type Hiding } from './fields.ts';
import { hidingFor } from './hidden-fields.ts';

/**
 * Identifies what a decision takes from the cluster and from registries. With the same request, an equal fingerprint means
 * an equal plan. It covers nothing of the request itself, so it reveals no secret, and the preparations do not change it.
 */
export function fingerprintOf({ proposed, submission }: DeploymentPlan): string {
  const { Networks, Payloads } = proposed.content;
  const inputs = [
    submission.revision,
    proposed.copyOf,
    submission.changes.map(({ name, action, live, desired }) => [
      name,
      action,
      live?.ID,
      live?.Version.Index,
      desired?.Pin && pinDigest(desired.Pin),
      desired && pinnedHostname(desired.Spec),
    ]),
    // An object that is yet to be created gets another ID in every decision.
    Networks.map(({ ID, Name, Spec }) => (Spec === undefined ? ID : Name)),
    Payloads.map(({ ID, Name, External }) => (External ? ID : Name)),
    ...(proposed.restores ?? []).map(({ IDs }) => IDs),
    ...(proposed.dataMoves ?? []),
  ];
  return hash('sha256', JSON.stringify(inputs)).slice(0, 32);
}

/**
 * Describes a decision, except for what needs a forecast. It must run before the store changes.
 *
 * @param showsValues Includes the values that may contain a password. The content of a secret or config is never part of a plan.
 */
export function describePlan(decision: DeploymentPlan, showsValues: boolean): Plan {
  const { view, proposed, submission } = decision;
  const { changes } = submission;
  const stored = view.get('stack', stackId(proposed.stack));
  const compared = [baseRevision(view, proposed.stack)?.content ?? [], proposed.content].flat();
  const hidingOf = showsValues ? undefined : hidingFor(view, proposed.stack, compared);
  const ManualChanges = (stored === undefined ? [] : manualChanges(view, stored)).map(({ name, recorded, live }) => {
    if (live === undefined) return { Name: name, Action: 'remove', Fields: [] } as const;
    if (recorded === undefined) return { Name: name, Action: 'create', Fields: [] } as const;
    const actual = asRevisionService(live);
    // A revision without a pin accepts any image.
    const comparable = recorded.Pin ? actual : { ...recorded, Spec: live.Spec };
    const Fields = compareFields(view, recorded, comparable, hidingOf?.(name));
    return { Name: name, Action: 'update', Fields } as const;
  });
  const manualFields = new Map(ManualChanges.map(({ Name, Fields }) => [Name, Fields]));
  const plan = {
    Stack: proposed.stack,
    Revision: submission.revision,
    ...(stored?.Current !== undefined && { Current: stored.Current }),
    ...(proposed.copyOf !== undefined && { CopyOf: proposed.copyOf }),
    ...(submission.adopted !== undefined && { Adopts: submission.adopted }),
    Unchanged: submission.transaction === undefined,
    Fingerprint: fingerprintOf(decision),
    Changes: changes.map((change) =>
      describeChange(decision, change, manualFields.get(change.name), hidingOf?.(change.name)),
    ),
    Objects: describeObjects(decision),
    ManualChanges: ManualChanges.map((change) => ({ ...change, Fields: [...change.Fields] })),
    Data: [],
    ...(proposed.dataMoves && { DataMoves: [...proposed.dataMoves] }),
    RepeatedNotes: decision.repeatedNotes.map(({ message }) => message),
    DataWarnings: [],
    Warnings: [],
  };
  return withFindings(plan, decision.findings);
}

/** Adds findings to the lists of a plan. */
export function withFindings(plan: Plan, findings: readonly Finding[]): Plan {
  const {
    Data = [],
    Placement = [],
    Warnings = [],
    DataWarnings = [],
    Omissions = [],
  } = Object.groupBy(findings, listOf);
  const omissions = [...(plan.Omissions ?? []), ...Omissions.flatMap(omissionOf)];
  const messagesOf = (list: readonly Finding[]) => list.map(({ message }) => message);
  const placement = [...(plan.Placement ?? []), ...messagesOf(Placement)];
  return {
    ...plan,
    Data: [...(plan.Data ?? []), ...messagesOf(Data)],
    ...(placement.length > 0 && { Placement: placement }),
    Warnings: [...plan.Warnings, ...messagesOf(Warnings)],
    DataWarnings: [...plan.DataWarnings, ...messagesOf(DataWarnings)],
    ...(omissions.length > 0 && { Omissions: omissions }),
    WarningDetails: [...(plan.WarningDetails ?? []), ...warningDetails([...Warnings, ...DataWarnings])],
  };
}

function omissionOf({ severity, message, accept }: Finding): Omission[] {
  return accept === undefined
    ? []
    : [{ Accept: accept, Message: message, ...(severity === 'note' && { IsKept: true }) }];
}

function listOf({ severity, code, isWarning, accept }: Finding) {
  if (accept !== undefined) return 'Omissions';
  if (severity === 'question') return questionPhrases.has(code) ? 'Warnings' : 'DataWarnings';
  if (isWarning) return 'Warnings';
  return code === 'placement' ? 'Placement' : 'Data';
}

function describeChange(
  { proposed: { view, derivedNodes }, submission }: DeploymentPlan,
  change: ServiceChange,
  manual: readonly FieldChange[] = [],
  hiding: Hiding | undefined,
): Plan['Changes'][number] {
  const { name, action, startsTasks, reason, live, desired } = change;
  const spec = desired?.Spec ?? live?.Spec ?? {};
  const hasFields = desired !== undefined && action !== 'none';
  const differing = hasFields ? compareFields(view, live && asRevisionService(live), desired, hiding) : [];
  // The lines about the placement name the node that the plan has chosen. Its label appears only if nothing else explains the update.
  const hidesNode = derivedNodes?.has(name) && differing.length > 1;
  const fields = hidesNode
    ? differing.filter(({ Field }) => Field !== 'deploy.labels.ruche.placement.node')
    : differing;
  const changedManually = new Set(manual.map(({ Field }) => Field));
  const { started, replaced, stopped } = taskEffects(view, change);
  const dataStop = action === 'update' && replaced === 0 && !isJob(spec) ? submission.dataStops?.get(name) : undefined;
  const restarted = dataStop === undefined ? replaced : taskEffects(view, { ...change, startsTasks: true }).replaced;
  const Reason = reason ?? dataStop;
  const { order, parallelism } = updatePolicy(spec);
  const Canary = submission.canaries?.get(name);
  const Check = submission.checks?.get(name);
  return {
    Name: name,
    Action: action,
    Mode: serviceModeKind(spec),
    StartsTasks: startsTasks,
    ...(Reason && { Reason }),
    WaitsFor: submission.waits?.get(name) ?? [],
    Tasks: { Started: started, Replaced: restarted, Stopped: stopped },
    ...(replaced > 0 &&
      !onlyMoves(change) &&
      !isJob(spec) && {
        Rollout: {
          Order: order,
          Parallelism: parallelism,
          ...(Canary && { Canary }),
          ...(overlapsOnlyIfListening(spec) && { NeedsListener: true }),
          ...(submission.oneThenAll?.has(name) && { IsOneThenAll: true }),
        },
      }),
    ...(Check && { Check }),
    Fields: fields.map((field) => (changedManually.has(field.Field) ? { ...field, OverwritesManual: true } : field)),
  };
}

function describeObjects({ view, proposed }: DeploymentPlan): Plan['Objects'] {
  const { Networks, Payloads } = proposed.content;
  const stored = view.get('stack', stackId(proposed.stack));
  const current = stored?.Current === undefined ? undefined : contentOf(view, stored, stored.Current);
  const objects: Plan['Objects'] = [];
  for (const { ID, Name } of Networks)
    if (view.get('network', ID) === undefined) objects.push({ Kind: 'network', Name, Action: 'create' });
  for (const { ID, Name, Spec } of current?.Networks ?? []) {
    const isDropped = Spec !== undefined && !Networks.some((network) => network.Name === Name);
    if (isDropped && view.get('network', ID) !== undefined) objects.push({ Kind: 'network', Name, Action: 'remove' });
  }

  const nameInStack = ({ Kind, ID, Name }: RevisionPayload) => proposed.view.get(Kind, ID)?.Internal.VersionOf ?? Name;
  const keyOf = (payload: RevisionPayload) => `${payload.Kind} ${nameInStack(payload)}`;
  const previous = new Map(current?.Payloads.filter(({ External }) => !External).map((each) => [keyOf(each), each]));
  for (const payload of Payloads) {
    const { Kind, ID, External } = payload;
    const Name = nameInStack(payload);
    const before = previous.get(keyOf(payload));
    previous.delete(keyOf(payload));
    if (External) continue;
    const existing = view.get(Kind, ID);
    const isOtherVersion = before === undefined ? existing === undefined && Name !== payload.Name : before.ID !== ID;
    // After a partial deployment, a revision can have two versions of one object.
    const isInUse = current?.Payloads.some((used) => used.ID === ID);
    if (isOtherVersion && !isInUse) objects.push({ Kind, Name, Action: 'update', Version: payload.Name });
    else if (existing === undefined) objects.push({ Kind, Name, Action: 'create' });
    else if (!equalCanonical(existing.Spec.Labels, proposed.view.get(Kind, ID)?.Spec.Labels))
      objects.push({ Kind, Name, Action: 'relabel' });
  }
  for (const payload of previous.values())
    objects.push({ Kind: payload.Kind, Name: nameInStack(payload), Action: 'remove' });
  return objects;
}
