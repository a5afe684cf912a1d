// Entry module of a disk thread. See `openNodeDisk` for its purpose.
import { serveRequests } from '../os/index.ts';
import { type DiskCall, performDiskCall } from './disk-calls.ts';

serveRequests(async (call: DiskCall) => performDiskCall(call));
