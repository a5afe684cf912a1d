/** The phases of a volume operation, for each source. Both the job and cancellations follow this table. */
import { assert, type Instant } from '../../../base/index.ts';
import type { OperationPhase, VolumeOperation, VolumeSource } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { WriteContext } from '../../runtime/write-context.ts';
import * as conversion from './conversion.ts';
import * as dump from './dump.ts';
import * as failover from './failover.ts';
import { whenStopped } from './holds.ts';
import * as move from './move.ts';
import * as restore from './restore.ts';
import * as start from './start.ts';
import type { Verdict, VolumeOperationIo } from './steps.ts';
import * as upgrade from './upgrade.ts';

export interface Transition {
  readonly next: OperationPhase;
  /**
   * What a failure or a cancellation leads to.
   *
   * - `abort`: the previous data is untouched, so the tasks start with it again.
   * - `revert`: the previous data is put back first.
   * - `retry`: the target may have replaced half of the volumes, so the tasks stay held until it responds, however long that takes.
   * - `report`: tasks may have written to the new data, so it stays.
   */
  readonly onFailure: 'abort' | 'revert' | 'retry' | 'report';
  /** Returns the store time from which the phase can proceed, or `undefined` to wait for a change. By default, it does so at once. */
  readonly dueAt?: (view: View, operation: VolumeOperation) => Instant | undefined;
  readonly io?: keyof VolumeOperationIo;
  /** How often the I/O is tried after temporary errors. Without a limit, it is repeated after any error. */
  readonly attempts?: number;
  /** The I/O is also repeated if the target refuses it, as when a container still uses a volume. */
  readonly retriesRefusal?: true;
  /** Returns why the phase must fail now, even in the middle of its I/O. */
  readonly findLoss?: (view: View, operation: VolumeOperation) => string | undefined;
  /** Decides the outcome of the phase, once it is due and its I/O has succeeded. By default, the next phase follows. */
  readonly conclude?: (view: View, operation: VolumeOperation, context: WriteContext) => Verdict;
}

/** Until the swap, the previous data is untouched, so the loss of the node ends the operation. */
const onTarget = { findLoss: restore.findDownTarget, onFailure: 'abort' } as const;
const stopping: Transition = { ...onTarget, dueAt: whenStopped, next: 'swapping' };
/** The passwords are set only now, because the node may lack the memory for a second server. */
const settingPasswords = { io: 'setPasswords', attempts: 3 } as const;
const stoppingForFiles: Transition = { ...stopping, ...settingPasswords };
const swapping: Transition = { io: 'swap', conclude: restore.handOver, next: 'starting', onFailure: 'retry' };
const starting: Transition = { dueAt: start.dueAt, conclude: start.conclude, next: 'complete', onFailure: 'report' };
const startingRestored: Transition = { ...starting, io: 'checkLogins', attempts: 3 };
/** A move never changes its source, so until the tasks start on the target, any failure can abort it. */
const onSource = { findLoss: move.findLoss, onFailure: 'abort' } as const;
const onStandby = { findLoss: failover.findLoss, onFailure: 'abort' } as const;
const beforeSwitch = { findLoss: upgrade.findLoss, onFailure: 'abort' } as const;
const awaitingLoader = { dueAt: dump.loaderDueAt, onFailure: 'revert' } as const;

const TRANSITIONS: Record<VolumeSource['Kind'], Partial<Record<OperationPhase, Transition>>> = {
  node: {
    // Retries are cheap, because each attempt continues from what the previous one has copied.
    staging: { ...onSource, io: 'copy', attempts: 5, conclude: move.checkStop, next: 'stopping' },
    stopping: { ...onSource, dueAt: whenStopped, next: 'finishing' },
    // The tasks are stopped in this phase, so after two attempts it is better to restart them on the source than to
    // keep waiting.
    finishing: { ...onSource, io: 'finish', attempts: 2, next: 'swapping' },
    swapping: { ...onSource, io: 'swap', attempts: 2, conclude: move.handOver, next: 'starting' },
    starting: { ...starting, dueAt: move.startDueAt, conclude: move.concludeStart },
  },
  standby: {
    // Each outage gets only one failover, so its steps are retried until the primary is back online or a user cancels
    // it.
    staging: { ...onStandby, io: 'promote', next: 'stopping' },
    stopping: { ...onStandby, dueAt: failover.whenFenced, next: 'swapping' },
    swapping: { ...onStandby, io: 'swap', retriesRefusal: true, conclude: failover.handOver, next: 'starting' },
    starting,
  },
  conversion: {
    staging: {
      ...onTarget,
      dueAt: conversion.copyDueAt,
      io: 'copy',
      attempts: 5,
      conclude: conversion.checkStop,
      next: 'stopping',
    },
    stopping: { ...onTarget, dueAt: whenStopped, next: 'finishing' },
    finishing: { findLoss: conversion.findOtherUser, io: 'finish', attempts: 2, next: 'swapping', onFailure: 'abort' },
    // A conversion stays on its node, so this swap replaces the source volume itself.
    swapping: { ...swapping, conclude: conversion.handOver },
    starting,
  },
  snapshot: {
    staging: { ...onTarget, io: 'unpack', attempts: 3, next: 'stopping' },
    stopping: stoppingForFiles,
    swapping,
    starting: startingRestored,
  },
  'local-snapshot': {
    staging: { ...onTarget, io: 'clone', attempts: 3, next: 'stopping' },
    stopping: { ...stoppingForFiles, next: 'finishing' },
    finishing: { ...onTarget, io: 'preserve', attempts: 2, next: 'swapping' },
    swapping,
    starting: startingRestored,
  },
  upload: {
    // The manager that receives the archive completes this phase. The leader only notices if that manager is gone.
    staging: { ...onTarget, dueAt: restore.uploadDeadline, conclude: restore.expireUpload, next: 'stopping' },
    stopping: stoppingForFiles,
    swapping,
    starting: startingRestored,
  },
  upgrade: {
    staging: { ...beforeSwitch, io: 'rehearseUpgrade', attempts: 3, next: 'stopping' },
    stopping: { ...beforeSwitch, dueAt: whenStopped, next: 'upgrading' },
    upgrading: { ...beforeSwitch, io: 'upgrade', attempts: 2, next: 'swapping' },
    swapping: { ...swapping, next: 'switching' },
    switching: { dueAt: upgrade.whenSwitched, next: 'opening', onFailure: 'report' },
    opening: {
      findLoss: restore.findDownTarget,
      dueAt: upgrade.whenOpen,
      conclude: upgrade.requestBackup,
      next: 'starting',
      onFailure: 'report',
    },
    starting,
  },
  dump: {
    staging: { ...onTarget, io: 'stageEmpty', attempts: 3, next: 'stopping' },
    stopping,
    swapping: { ...swapping, next: 'initializing' },
    initializing: { ...awaitingLoader, conclude: dump.concludeInitialization, next: 'loading' },
    loading: { io: 'load', attempts: 1, findLoss: dump.findLoss, next: 'restarting', onFailure: 'revert' },
    // Restart the task after the load, because it may have cached what it read from the empty volumes.
    restarting: { ...settingPasswords, dueAt: whenStopped, next: 'resuming', onFailure: 'revert' },
    resuming: { ...awaitingLoader, conclude: dump.concludeResumption, next: 'starting' },
    starting: startingRestored,
    reverting: {
      dueAt: whenStopped,
      io: 'revert',
      conclude: dump.concludeReversal,
      next: 'failed',
      onFailure: 'retry',
    },
  },
};

/**
 * The I/O steps of a move to the standby, by phase. It has the same phases as any other move, but syncs carry its data.
 */
const STANDBY_STEPS: Partial<Record<OperationPhase, keyof VolumeOperationIo>> = {
  staging: 'catchUp',
  finishing: 'sendLast',
};

/** Adapts a phase of a dump that is loaded in place. There is no previous data to set aside, or to put back. */
function inPlace(phase: OperationPhase, transition: Transition): Transition {
  if (phase === 'staging') return { ...onTarget, next: 'initializing' };
  return transition.onFailure === 'revert' ? { ...transition, onFailure: 'abort' } : transition;
}

/** Returns the rules for the current phase of an operation that has not ended. */
export function transitionOf({ ID, Spec, Status: { Phase } }: VolumeOperation): Transition {
  const transition = TRANSITIONS[Spec.Source.Kind][Phase];
  assert(transition !== undefined, 'the source of an operation has its phase', { id: ID, phase: Phase });
  if (Spec.Source.Kind === 'dump' && Spec.Source.IsInPlace) return inPlace(Phase, transition);
  const io = Spec.Source.Kind === 'node' && Spec.Source.UsesStandby ? STANDBY_STEPS[Phase] : undefined;
  return io === undefined ? transition : { ...transition, io };
}
