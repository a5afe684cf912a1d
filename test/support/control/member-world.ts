import { expect } from 'vitest';
import { findPrimary } from '../../../src/control/replicas/tasks/index.ts';
import type { NodeId, Service, Task } from '../../../src/model/index.ts';
import { type RequestedService, StackWorld, service } from './stack-world.ts';

/** Returns a service whose members have a primary probe and a volume each. */
export function database(version: number, Labels: Record<string, string> = {}, Replicas = 3): RequestedService {
  return service('db', `db:${version}`, {
    Labels: { 'ruche.volume.affinity': 'require', ...Labels },
    Mode: { Replicated: { Replicas } },
    TaskTemplate: { Placement: { MaxReplicas: 1 } },
    container: {
      Labels: {
        'ruche.probe.primary': 'http://:8008/primary',
        'ruche.probe.readiness': 'tcp://:5432',
        'ruche.probe.readiness.start-period': '2m',
      },
      Mounts: [{ Type: 'volume', Source: 'shop_db', Target: '/data' }],
    },
  });
}

/** A cluster that has deployed a stack with `database`. */
export class MemberWorld extends StackWorld {
  constructor(primarySlot: number, services = [database(1)]) {
    super();
    this.start(services);
    this.run(10);
    this.claim(primarySlot, true);
    expect(this.finish().State).toBe('succeeded');
  }

  get db(): Service {
    return this.named('db');
  }

  get primarySlot(): number | undefined {
    return findPrimary(this.view, this.db.ID)?.Slot;
  }

  member(slot: number): Task {
    return this.live(this.db.ID).find(({ Slot }) => Slot === slot) ?? expect.unreachable(`slot ${slot} has no task`);
  }

  nodeOf(slot: number): NodeId {
    return this.member(slot).NodeID ?? expect.unreachable(`slot ${slot} has no node`);
  }

  /** Sets the result of a member's primary probe. */
  claim(slot: number, passes: boolean): void {
    this.agents.setPrimary(this.member(slot), passes);
    this.settle();
  }
}
