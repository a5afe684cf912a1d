/** Asks the planners of the commands whether they would accept a remedy now. */
import { RucheError } from '../base/index.ts';
import { parseReplica, type Remedy } from '../contract/index.ts';
import {
  canRestart,
  canRollBack,
  checkReset,
  findRepository,
  hasItsPayloads,
  hostnameOfData,
  isLeftBehind,
  manualRun,
  operationCreation,
  planManualFailover,
  planMove,
  recordRemoval,
  requireNoOperation,
} from '../control/index.ts';
import { copyHolderOf, type Node, stackId, type VolumeRecord } from '../model/index.ts';
import type { View } from '../store/index.ts';

/**
 * Leaves out the remedies that would be refused, as while a restore has locked their volume. Only the store is consulted,
 * so a node can still object.
 */
export function acceptedRemedies(view: View, remedies: readonly Remedy[]): Remedy[] {
  return remedies.filter((remedy) => isAccepted(view, remedy));
}

/** Like `acceptedRemedies`, for a message that mentions a remedy only if it would work. */
export function isAccepted(view: View, remedy: Remedy): boolean {
  try {
    return plan(view, remedy);
  } catch (error) {
    // The planner's reason is of no use here, because the user has not requested the command.
    if (error instanceof RucheError) return false;
    throw error;
  }
}

/** Returns false or throws if the command would be refused. */
function plan(view: View, remedy: Remedy): boolean {
  switch (remedy.Kind) {
    case 'switch-to-standby':
      return planPromotion(view, remedy.Replica, findNode(view, remedy.Node));
    case 'reset-volume': {
      const record = view.get('volumeRecord', remedy.RecordID);
      const home = view.get('node', remedy.NodeID);
      if (record !== undefined) checkReset(view, record, home?.Status.State === 'down' ? undefined : home);
      return record !== undefined;
    }
    case 'use-copy': {
      const target = findNode(view, remedy.Node);
      for (const record of recordsOf(view, remedy.Volumes)) if (!isLeftBehind(record)) checkReset(view, record, target);
      return target !== undefined && target.Status.State !== 'down';
    }
    case 'remove-copy':
      for (const record of recordsOf(view, remedy.Volumes)) {
        if (![record.NodeID, hostnameOfData(view, record)].includes(remedy.Node)) continue;
        requireNoOperation(view, record.NodeID, record.Name);
        recordRemoval(view, record, view.storeTime);
      }
      return true;
    case 'restore-stack':
    case 'trash-stack':
      for (const { NodeID, Name } of view.find('volumeRecord', 'stack', remedy.Stack))
        requireNoOperation(view, NodeID, Name);
      return (view.get('stack', stackId(remedy.Stack))?.Deployment.Phase ?? 'ended') === 'ended';
    case 'roll-back-stack': {
      const stack = view.get('stack', stackId(remedy.Stack));
      if (stack?.Deployment.Phase !== 'ended') return false;
      const { Revision } = remedy;
      return Revision === undefined
        ? canRollBack(view, stack)
        : stack.History.some((record) => record.Number === Revision) && hasItsPayloads(view, stack, Revision);
    }
    case 'restart':
      return view.byName('service', remedy.Service).some((service) => canRestart(view, service));
    case 'run-job':
      return view.byName('service', remedy.Service).some((service) => manualRun(view, service, view.storeTime));
    case 'move-data':
      return canMove(view, remedy.Replica, findNode(view, remedy.Node));
    case 'back-up':
      return findRepository(view) !== undefined;
    default:
      return true;
  }
}

/** @param name That of a replica, or else that of a volume. */
function planPromotion(view: View, name: string, target: Node | undefined): boolean {
  if (target === undefined) return false;
  const { Service, Slot: slot } = parseReplica(name);
  const [service] = view.byName('service', Service);
  const records = recordsOf(view, [name]).filter((each) => !isLeftBehind(each));
  const record = records.find((each) => copyHolderOf(each) === target.ID) ?? records[0];
  const subject = service === undefined ? record && { record } : { service, slot };
  if (subject === undefined) return false;
  operationCreation(view, 'trial', planManualFailover(view, { ...subject, target }, view.storeTime), view.storeTime);
  return true;
}

function canMove(view: View, replica: string, target: Node | undefined): boolean {
  const { Service, Slot: slot } = parseReplica(replica);
  const [service] = view.byName('service', Service);
  if (service === undefined || target === undefined) return false;
  const move = planMove(view, { service, slot, target });
  operationCreation(view, 'trial', move, view.storeTime);
  return move.rejection === undefined;
}

function recordsOf(view: View, names: readonly string[]): VolumeRecord[] {
  return names.flatMap((name) => [...view.find('volumeRecord', 'volume', name)]);
}

/** A host that has joined again has the name of its former node. */
function findNode(view: View, reference: string): Node | undefined {
  const namesakes = view.byName('node', reference);
  return view.get('node', reference) ?? namesakes.find(({ Status }) => Status.State !== 'down') ?? namesakes[0];
}
