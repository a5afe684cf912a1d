// Entry module of the helper that sets the modes of tmpfs mounts. See `applyTmpfsModes` for its purpose.
import { serveTask } from '../../../os/index.ts';
import { setTmpfsModes } from './tmpfs-modes.ts';

serveTask(setTmpfsModes);
