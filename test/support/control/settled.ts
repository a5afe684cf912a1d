import { web } from './specs.ts';
import { World } from './world.ts';

/** Creates a world in which the service `web` has run for ten seconds, and clears the transcript. */
export function settledWorld(replicas: number, nodes = 2) {
  const world = new World();
  world.addNodes(nodes);
  const { ID } = world.createService(web(replicas));
  world.run(10);
  world.transcript();
  return { world, ID };
}
