import { web } from './specs.ts';
import { World } from './world.ts';

/** A world in which a service `web` of some replicas has run for ten seconds; what happened until then is not in its transcript. */
export function settledWorld(replicas: number, nodes = 2) {
  const world = new World();
  world.addNodes(nodes);
  const { ID } = world.createService(web(replicas));
  world.run(10);
  world.transcript();
  return { world, ID };
}
