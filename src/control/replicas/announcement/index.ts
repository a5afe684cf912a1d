/** Orders the start and the end of the wait for a dependency with the acknowledgments of the nodes. */

export { announcementJob, type WaitForNetworks } from './job.ts';
