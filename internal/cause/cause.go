package cause

// The causes of STORE_FULL.
const (
	StoreLimit   = "store-limit"
	DurableLimit = "durable-limit"
	Reserve      = "reserve"
	DurableCount = "durable-count"
	PublishKeys  = "publish-keys"
	Disk         = "disk"
	Memory       = "memory"
)

// The causes of other reasons.
const (
	ConfinedEndpoint = "confined-endpoint" // PERMISSION_DENIED
	PartlyPromoted   = "partly-promoted"   // SITE_REFUSED
	DeliveryGone     = "delivery-gone"     // CONFLICT
)
