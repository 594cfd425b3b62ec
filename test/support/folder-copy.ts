// The files of a folder as a value, to put one log back to an earlier moment.
import type { Disk } from '../../src/index/disk.ts';

export type Files = Map<string, Buffer>;

export async function filesBelow(disk: Disk, folder: string): Promise<Files> {
  const files: Files = new Map();
  for (const name of await disk.list(folder)) {
    const path = `${folder}/${name}`;
    const file = await disk.open(path, 'read').catch(() => null);
    if (file === null) {
      for (const [below, bytes] of await filesBelow(disk, path)) files.set(below, bytes);
      continue;
    }
    const bytes = Buffer.alloc(await file.size());
    await file.read(bytes, 0, bytes.length, 0);
    await file.close();
    files.set(path, bytes);
  }
  return files;
}

export async function putBack(disk: Disk, folder: string, files: Files): Promise<void> {
  for (const path of (await filesBelow(disk, folder)).keys()) await disk.unlink(path);
  for (const [path, bytes] of files) {
    const file = await disk.open(path, 'create');
    await file.write(bytes, 0, bytes.length, 0);
    await file.sync();
    await file.close();
    await disk.syncDirectory(path.slice(0, path.lastIndexOf('/')));
  }
}
