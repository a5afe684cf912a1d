import { run, waitFor } from './command.ts';
import { HEARTBEAT_PERIODS, type Heartbeat } from './timing.ts';

/** Sets the heartbeat period of the swarm whose manager listens on `socket`. */
export async function setHeartbeat(socket: string, heartbeat: Heartbeat): Promise<void> {
  const args = ['-H', `unix://${socket}`, 'swarm', 'update', '--dispatcher-heartbeat', HEARTBEAT_PERIODS[heartbeat]];
  await waitFor('the heartbeat period is set', async () => {
    const { status, stderr } = await run('docker', args);
    // The leader of a new swarm writes the same object.
    if (status !== 0 && !stderr.includes('out of sequence')) throw new Error(`docker swarm update failed: ${stderr}`);
    return status === 0;
  });
}
