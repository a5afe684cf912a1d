import Type, { type Static, type TProperties } from 'typebox';

const node = Type.String({
  description: 'the host: manager1, worker1, …; or several, as of a rack, with commas between them',
});
const forMs = Type.Integer({ minimum: 0, description: 'how long it lasts, ms of virtual time' });
const share = Type.Number({ minimum: 0, maximum: 1, description: 'probability' });

function fault<K extends string, P extends TProperties>(kind: K, properties: P) {
  return Type.Object({ kind: Type.Literal(kind), node, ...properties }, { additionalProperties: false });
}

export const engineOperations = ['pull', 'create', 'start', 'stop', 'remove', 'inspect', 'list'] as const;

export const syncPoints = ['batch', 'segment', 'segment-name', 'cut', 'snapshot', 'snapshot-name'] as const;

/** What may befall a machine. Each says which, and where it passes by itself, for how long. */
export const faultSchema = Type.Union([
  /** The daemon dies; containers live on, the disk keeps what was written. Started again after `forMs`. */
  fault('crash', { forMs }),
  /** A clean stop and start of the daemon. */
  fault('restart', { forMs }),
  /** The same, and it is started with the version that follows, once all machines have the one before. */
  fault('upgrade', { forMs }),
  /** Unsynced sectors are lost or torn, containers gone; the machine boots again after `forMs`. */
  fault('powerLoss', { forMs }),
  /** The same, just before or after the next sync of this kind. */
  fault('powerLossInSync', { forMs, point: Type.Enum(syncPoints), isAfter: Type.Boolean() }),
  /** The daemon stands still and goes on as if nothing had been. */
  fault('pause', { forMs }),
  /** The same, but for the log of a manager: its store has much to do. */
  fault('busy', { forMs }),
  /** All that the daemon waits for comes `byMs` later. */
  fault('slow', { forMs, byMs: Type.Integer({ minimum: 1 }) }),
  /** Nothing passes to or from the machine; what was on its way arrives afterwards. */
  fault('partition', { forMs }),
  /** What a manager says to another one does not arrive, nor what that one says where both are deaf. */
  fault('unheard', { forMs, by: node, areBothDeaf: Type.Boolean() }),
  /** Its connections break. */
  fault('cut', {}),
  fault('loss', { forMs, share }),
  fault('late', { forMs, byMs: Type.Integer({ minimum: 1 }) }),
  fault('double', { forMs, share }),
  /** The next calls of an operation fail, as an outage or as a refusal. */
  fault('engineFails', {
    operation: Type.Enum(engineOperations),
    count: Type.Integer({ minimum: 1 }),
    isOutage: Type.Boolean(),
  }),
  fault('engineDown', { forMs }),
  fault('engineHangs', { forMs }),
  /** This share of the machine's containers that have a health check turn unhealthy. */
  fault('unhealthy', { share }),
  /** The engine's events do not arrive. */
  fault('engineMute', { forMs }),
  fault('registryDown', { forMs }),
  fault('registryHangs', { forMs }),
  /** The machine's engine has only this share of its CPUs and devices to offer. */
  fault('shrink', { forMs, share }),
  /** The machine's time of day jumps. */
  fault('clockJump', { byMs: Type.Integer() }),
  fault('diskSlow', { forMs, byMs: Type.Integer({ minimum: 1 }) }),
  /** Syncs of the log that begin meanwhile are done when it is over, as on network storage that comes back. */
  fault('diskHangs', { forMs }),
  fault('diskFull', { forMs }),
  /** The next sync of the log fails: the daemon must end and recover from what is there. */
  fault('diskFails', {}),
  /** Somebody keeps the state that the machine's manager has. */
  fault('backup', {}),
  /** All other managers die, and come back as workers after `forMs`; this one goes on alone, as by `--force-new-cluster`. */
  fault('survive', { forMs }),
  /** The same, but from the last backup. */
  fault('restore', { forMs }),
]);

export type Fault = Static<typeof faultSchema>;
export type FaultKind = Fault['kind'];
