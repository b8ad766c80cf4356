//! A simulated bucket that is slow, fails, stalls and loses responses.

use crate::rng::Rng;
use async_trait::async_trait;
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt, TryStreamExt};
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore, ObjectStoreExt,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use parking_lot::Mutex;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tenure_backup::Place;

#[derive(Debug, Clone, Copy)]
pub(super) enum Trouble {
    Fails,
    /// The request takes effect after many seconds.
    Stalls,
    /// The request takes effect, but its sender gets an error.
    LosesResponses,
}

/// Trouble for a share of the requests whose path contains a text.
#[derive(Debug, Clone, Copy)]
pub(super) struct Outage {
    pub(super) trouble: Trouble,
    pub(super) path_part: &'static str,
    pub(super) percent: u64,
}

#[derive(Debug, Clone)]
pub(super) struct SimBucket {
    objects: Arc<InMemory>,
    outage: Arc<Mutex<Option<Outage>>>,
    rng: Arc<Mutex<Rng>>,
    counts: Arc<Mutex<RequestCounts>>,
    lost_names: Arc<Mutex<Vec<String>>>,
}

#[derive(Debug, Default)]
pub(super) struct RequestCounts {
    pub(super) lists: u64,
    /// The names of the uploaded objects.
    pub(super) uploads: Vec<String>,
}

impl fmt::Display for SimBucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the simulated bucket")
    }
}

impl SimBucket {
    pub(super) fn new(rng: Rng) -> Self {
        Self {
            objects: Arc::default(),
            outage: Arc::default(),
            rng: Arc::new(Mutex::new(rng)),
            counts: Arc::default(),
            lost_names: Arc::default(),
        }
    }

    /// Returns the requests since the last call.
    pub(super) fn take_counts(&self) -> RequestCounts {
        std::mem::take(&mut self.counts.lock())
    }

    pub(super) fn set_outage(&self, outage: Option<Outage>) {
        *self.outage.lock() = outage;
    }

    pub(super) fn place(&self) -> Place {
        Place::from_store(Arc::new(self.clone()), "sim://bucket")
    }

    /// Returns a location with the objects as they are now, and without any trouble.
    pub(super) fn copy(&self) -> Place {
        Place::from_store(Arc::new(self.objects.fork()), "sim://copy")
    }

    /// Returns a copy of the current objects, which later deletions do not affect.
    pub(super) fn copy_objects(&self) -> InMemory {
        self.objects.fork()
    }

    /// Returns a location with the current objects, plus any objects in `earlier` that have since been deleted.
    pub(super) fn copy_including_deleted(&self, earlier: InMemory) -> Place {
        for path in self.list_names().into_iter().map(Path::from) {
            let copy = async { earlier.put(&path, self.objects.get(&path).await?.bytes().await?.into()).await };
            copy.now_or_never().unwrap().unwrap();
        }
        Place::from_store(Arc::new(earlier), "sim://copy")
    }

    pub(super) fn list_names(&self) -> Vec<String> {
        let listed = self.objects.list(None).map_ok(|object| object.location.to_string());
        listed.try_collect().now_or_never().unwrap().unwrap()
    }

    /// Deletes an object, as a lifecycle rule might.
    pub(super) fn lose(&self, name: &str) {
        self.objects.delete(&name.into()).now_or_never().unwrap().unwrap();
        self.lost_names.lock().push(name.to_owned());
    }

    /// Whether the requests for the folder of a lost object stall.
    pub(super) fn may_hide_a_loss(&self) -> bool {
        let stalled = self.outage.lock().filter(|outage| matches!(outage.trouble, Trouble::Stalls));
        let mut folders =
            self.lost_names.lock().clone().into_iter().filter_map(|name| Some(name[..=name.rfind('/')?].to_owned()));
        stalled.is_some_and(|outage| folders.any(|folder| folder.contains(outage.path_part)))
    }

    async fn serve<T>(&self, path: Option<&Path>, request: impl Future<Output = Result<T>>) -> Result<T> {
        let (trouble, delay_ms) = {
            let (mut rng, path) = (self.rng.lock(), format!("{}/", path.map_or("", Path::as_ref)));
            let outage = self.outage.lock().filter(|outage| path.contains(outage.path_part));
            let trouble = outage.filter(|outage| rng.percent_chance(outage.percent)).map(|outage| outage.trouble);
            (
                trouble,
                if matches!(trouble, Some(Trouble::Stalls)) { rng.between(2_000, 25_000) } else { rng.between(1, 40) },
            )
        };
        tokio::time::sleep(Duration::from_millis(delay_ms)).await;
        let failure = || Error::Generic { store: "simulated", source: "503 Slow Down".into() };
        match trouble {
            Some(Trouble::Fails) => Err(failure()),
            Some(Trouble::LosesResponses) => request.await.and_then(|_| Err(failure())),
            Some(Trouble::Stalls) | None => request.await,
        }
    }
}

#[async_trait]
impl ObjectStore for SimBucket {
    async fn put_opts(&self, path: &Path, payload: PutPayload, options: PutOptions) -> Result<PutResult> {
        self.counts.lock().uploads.push(path.to_string());
        self.serve(Some(path), self.objects.put_opts(path, payload, options)).await
    }

    async fn put_multipart_opts(&self, path: &Path, options: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        self.serve(Some(path), self.objects.put_multipart_opts(path, options)).await
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        self.serve(Some(path), self.objects.get_opts(path, options)).await
    }

    fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        let bucket = self.clone();
        let delete = move |path: Path| {
            let bucket = bucket.clone();
            async move { bucket.serve(Some(&path), bucket.objects.delete(&path)).await.map(|()| path.clone()) }
        };
        paths.and_then(delete).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.counts.lock().lists += 1;
        let (bucket, prefix) = (self.clone(), prefix.cloned());
        let listed =
            async move { bucket.serve(prefix.as_ref(), async { Ok(bucket.objects.list(prefix.as_ref())) }).await };
        stream::once(listed).try_flatten().boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.counts.lock().lists += 1;
        self.serve(prefix, self.objects.list_with_delimiter(prefix)).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.serve(Some(to), self.objects.copy_opts(from, to, options)).await
    }
}
