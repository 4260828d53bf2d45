// Keeps a WebSocket open for each URL, and sends on it until the server says "stop". After a close, it
// tries the next URL. It runs in a browser, and in Node.js with the package ws.
async function run(Socket, job) {
  const stay = first => new Promise(resolve => {
    const result = { sent: 0, closes: [] };
    const connect = turn => {
      const socket = new Socket(job.urls[turn % job.urls.length]);
      let sending, isStopped = false;
      socket.onopen = () => sending = setInterval(() => {
        // ws queues its reply to a Close frame behind what it has yet to compress, which is slow on a busy machine.
        if (socket.readyState !== Socket.OPEN || socket.bufferedAmount > 0) return;
        socket.send("hello");
        result.sent++;
      }, 20);
      socket.onmessage = event => {
        if (event.data !== "stop") return;
        isStopped = true;
        socket.close(1000);
      };
      socket.onerror = () => {}; // a close follows
      socket.onclose = event => {
        clearInterval(sending);
        if (isStopped) return resolve(result);
        if (sending) result.closes.push(event.wasClean ? event.code : -event.code);
        setTimeout(connect, 20, turn + 1);
      };
    };
    connect(first);
  });
  return JSON.stringify(await Promise.all(job.urls.map((_, i) => stay(i))));
}

if (typeof window === "undefined") run(require("ws"), JSON.parse(process.argv[2])).then(console.log);
