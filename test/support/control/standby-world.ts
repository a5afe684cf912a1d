import { expect } from 'vitest';
import { repositoryUpdate } from '../../../src/control/index.ts';
import {
  type CopyEvent,
  DEFAULT_RETENTION,
  type NodeId,
  STACK_LABEL,
  type StandbyResponses,
  type VolumeRecord,
} from '../../../src/model/index.ts';
import type { ProtectionSource } from '../../../src/status/index.ts';
import { changedRecord } from './copies.ts';
import { web } from './specs.ts';
import { World } from './world.ts';

export const AUTOMATIC_FAILOVER = { 'ruche.volume.standby': '10s', 'ruche.unreachable.action': 'stop' };

/** The service `shop_db` with its volume `shop_db` on one node, and a second node for its standby. */
export class StandbyWorld extends World {
  readonly primary: NodeId;
  readonly standby: NodeId;

  constructor(labels: Record<string, string> = AUTOMATIC_FAILOVER) {
    super();
    this.primary = this.addNode().ID;
    this.addWriter('shop', 'db', labels);
    this.standby = this.addNode().ID;
    this.run(20);
  }

  /** Starts a service with a volume of the same name. */
  addWriter(stack: string, name: string, labels: Record<string, string> = {}): void {
    const Name = `${stack}_${name}`;
    const Labels = { [STACK_LABEL]: stack };
    const Mounts = [{ Type: 'volume', Source: Name, Target: '/data', VolumeOptions: { Labels } }] as const;
    const TaskTemplate = { ContainerSpec: { Image: 'web:1', Mounts } };
    this.createService(web(1, { Name, Labels: { ...Labels, ...labels }, TaskTemplate }));
    this.run(20);
  }

  changeRecord(change: Partial<VolumeRecord>, ...events: CopyEvent[]): void {
    const [record = expect.unreachable()] = this.view.find('volumeRecord', 'volume', 'shop_db');
    const object = changedRecord(changedRecord(record, change), {}, ...events);
    this.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'volumeRecord', object }] }]);
  }

  addBackup(ageMs: number): void {
    const now = this.clock.now();
    const Spec = { Location: '/backups', Retention: DEFAULT_RETENTION };
    this.apply([repositoryUpdate(this.view, { Spec, Credentials: { Password: 'secret' } }, now)]);
    this.changeRecord({ LastBackup: { Location: Spec.Location, Kind: 'files', At: now - ageMs } });
  }

  /** Returns the state in which the standby has responded with a copy of this age, or without any. */
  withCopy(ageMs: number | undefined): ProtectionSource {
    const now = this.clock.now();
    const entries = [...this.view.list('volumeRecord')].flatMap(({ ID: recordId, Generation: generation }) =>
      ageMs === undefined ? [] : { recordId, generation, snapshotId: 's1', sequence: 1, confirmedAt: now - ageMs },
    );
    const inventory = { sequence: 1, entries, snapshotIds: [] };
    const responses: StandbyResponses = new Map([[this.standby, { kind: 'inventory', inventory }]]);
    return { view: this.view, now, responses };
  }
}
