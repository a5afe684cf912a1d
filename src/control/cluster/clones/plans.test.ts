import { expect, test } from 'vitest';
import { ComposeWorld, POSTGRES } from '../../../../test/support/control/compose-world.ts';
import type { DeploymentPlan } from '../../stacks/deployment/index.ts';
import { findRehearsal, needsUnprotectedData } from './plans.ts';
import { nameOfService } from './selection.ts';

class RehearsingWorld extends ComposeWorld {
  rehearsed: string[] | undefined;
  isUnprotected: boolean | undefined;

  /** This is the only method that sees a plan before it is applied. */
  override examineDatabases(plan: DeploymentPlan) {
    const rehearsal = findRehearsal(plan, true);
    this.rehearsed = rehearsal?.after.map(nameOfService).sort();
    this.isUnprotected = rehearsal && needsUnprotectedData(plan.view, rehearsal);
    return { servers: new Map(), found: [], unread: new Map() };
  }
}

/** Deploys a stack with two databases, and then releases its service `app`. */
function release(app: object, labels: object = {}): RehearsingWorld {
  const world = new RehearsingWorld({ db: POSTGRES, other: POSTGRES });
  const database = (volume: string) => ({ volumes: [`${volume}:${POSTGRES.dataDirectory}`], deploy: { labels } });
  const services = { db: database('data'), other: database('files'), unrelated: {} };
  world.up({ ...services, app });
  world.up({ ...services, app: { ...app, image: 'app:2' } });
  return world;
}

test('a rehearsal gets all databases of the stack, unless depends_on names one', () => {
  expect(release({}).rehearsed).toEqual(['shop_app', 'shop_db', 'shop_other']);
  expect(release({ depends_on: ['db'] }).rehearsed).toEqual(['shop_app', 'shop_db']);
});

test('data without snapshots or backups is unprotected, unless the file declines them', () => {
  expect(release({}).isUnprotected).toBe(true);
  expect(release({}, { 'ruche.volume.snapshots': 'off' }).isUnprotected).toBe(false);
});
