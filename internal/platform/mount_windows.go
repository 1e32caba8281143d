package platform

// MountPoint returns an empty string, which means that the mount point of a path is unknown.
func MountPoint(string) string { return "" }
