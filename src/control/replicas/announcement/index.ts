/** Ends the wait of requests for a new task once the nodes of its callers know it. */

export { announcementJob, type WaitForNetworks } from './job.ts';
