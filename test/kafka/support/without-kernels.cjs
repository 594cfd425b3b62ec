// Preload this file to run tests without Kafka's WebAssembly kernels: their instantiation fails in every process.
// WebAssembly itself stays, because Node's `fetch` needs it.
const { Instance, Module } = WebAssembly;

const isKernel = (module) =>
  Module.exports(module)
    .map(({ name }) => name)
    .join() === 'run,memory';

WebAssembly.Instance = new Proxy(Instance, {
  construct(target, [module, imports]) {
    if (isKernel(module)) throw new RangeError('the kernels are disabled');
    return new target(module, imports);
  },
});
